package etcdapi

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	reflectionv1alpha "google.golang.org/grpc/reflection/grpc_reflection_v1alpha"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// registerReflection adds the reflection services, which list all services for tools
// such as grpcurl.
func registerReflection(server reflected) {
	files := descriptions(sync.OnceValues(func() (*protoregistry.Files, error) {
		return describe(slices.Collect(maps.Keys(server.GetServiceInfo())))
	}))
	opts := reflection.ServerOptions{Services: server, DescriptorResolver: files}
	reflectionv1.RegisterServerReflectionServer(server, reflection.NewServerV1(opts))
	reflectionv1alpha.RegisterServerReflectionServer(server, reflection.NewServer(opts))
}

// descriptions builds the file descriptors when they are first needed.
type descriptions func() (*protoregistry.Files, error)

// FindFileByPath implements protodesc.Resolver.
func (d descriptions) FindFileByPath(path string) (protoreflect.FileDescriptor, error) {
	files, err := d()
	if err != nil {
		return nil, err
	}
	return files.FindFileByPath(path)
}

// FindDescriptorByName implements protodesc.Resolver.
func (d descriptions) FindDescriptorByName(
	name protoreflect.FullName,
) (protoreflect.Descriptor, error) {
	files, err := d()
	if err != nil {
		return nil, err
	}
	return files.FindDescriptorByName(name)
}

// describe returns the files that define services, with all their imports. etcd's
// generated code imports some files by another path than they are registered with, such
// as etcd/api/mvccpb/kv.proto for kv.proto. describe corrects the paths, since clients
// could not find these files.
func describe(services []string) (*protoregistry.Files, error) {
	set := &descriptorpb.FileDescriptorSet{}
	seen := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if seen[file.Path()] {
			return
		}
		seen[file.Path()] = true
		// A copy, since dependencies are changed.
		described := proto.CloneOf(protodesc.ToFileDescriptorProto(file))
		described.Dependency = nil
		described.PublicDependency, described.WeakDependency = nil, nil
		imports := file.Imports()
		for i := range imports.Len() {
			if imported := registered(imports.Get(i).Path()); imported != nil {
				described.Dependency = append(described.Dependency, imported.Path())
				add(imported)
			}
		}
		set.File = append(set.File, described)
	}
	for _, name := range services {
		service, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
		if err != nil {
			return nil, err
		}
		add(service.ParentFile())
	}
	return protodesc.NewFiles(set)
}

// registered returns the registered file for a path, or for its longest suffix. It
// returns nil if there is none, as for options that this program does not use.
func registered(path string) protoreflect.FileDescriptor {
	for {
		if file, err := protoregistry.GlobalFiles.FindFileByPath(path); err == nil {
			return file
		}
		_, rest, isNested := strings.Cut(path, "/")
		if !isNested {
			return nil
		}
		path = rest
	}
}
