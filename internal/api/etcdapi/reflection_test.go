package etcdapi_test

import (
	"errors"
	"testing"

	"google.golang.org/grpc"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kvfake"
)

type (
	request  = reflectionv1.ServerReflectionRequest
	response = reflectionv1.ServerReflectionResponse
)

// asker asks one version of the reflection service. Their messages are the same.
type asker func(*request) *response

func newAsker(t *testing.T, conn *grpc.ClientConn, version string) asker {
	stream, err := conn.NewStream(t.Context(),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true},
		"/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
	if err != nil {
		t.Fatal(err)
	}
	return func(r *request) *response {
		answer := &response{}
		if err := errors.Join(stream.SendMsg(r), stream.RecvMsg(answer)); err != nil {
			t.Fatal(err)
		}
		return answer
	}
}

// files collects a file and, by name, what it imports, as grpcurl does.
func (ask asker) files(
	t *testing.T, set map[string]*descriptorpb.FileDescriptorProto,
	about *request,
) {
	answer := ask(about)
	if problem := answer.GetErrorResponse(); problem != nil {
		t.Errorf("%v: %v", about, problem)
		return
	}
	var found []*descriptorpb.FileDescriptorProto
	for _, b := range answer.GetFileDescriptorResponse().GetFileDescriptorProto() {
		file := &descriptorpb.FileDescriptorProto{}
		if err := proto.Unmarshal(b, file); err != nil {
			t.Fatal(err)
		}
		set[file.GetName()] = file
		found = append(found, file)
	}
	for _, file := range found {
		for _, name := range file.GetDependency() {
			if set[name] == nil {
				ask.files(t, set, &request{
					MessageRequest: &reflectionv1.ServerReflectionRequest_FileByFilename{
						FileByFilename: name,
					},
				})
			}
		}
	}
}

func TestServicesDescribeThemselves(t *testing.T) {
	store := kvfake.New()
	conn := serve(t, etcdapi.Options{Store: store, Maintainer: store})
	for _, version := range []string{"v1", "v1alpha"} {
		ask := newAsker(t, conn, version)
		list := ask(&request{
			MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{},
		}).GetListServicesResponse().GetService()
		if len(list) < 11 {
			t.Errorf("%s: only %v", version, list)
		}
		set := map[string]*descriptorpb.FileDescriptorProto{}
		for _, service := range list {
			ask.files(t, set, &request{
				MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{
					FileContainingSymbol: service.GetName(),
				},
			})
		}
		all := &descriptorpb.FileDescriptorSet{}
		for _, file := range set {
			all.File = append(all.File, file)
		}
		files, err := protodesc.NewFiles(all) // which resolves every type
		if err != nil {
			t.Fatalf("%s: %v", version, err)
		}
		for _, service := range list {
			name := protoreflect.FullName(service.GetName())
			if _, err := files.FindDescriptorByName(name); err != nil {
				t.Errorf("%s: %v: %v", version, name, err)
			}
		}
		put, err := files.FindDescriptorByName("etcdserverpb.PutResponse.prev_kv")
		if err != nil {
			t.Fatal(err)
		}
		kv := put.(protoreflect.FieldDescriptor).Message()
		if kv.FullName() != "mvccpb.KeyValue" || kv.Fields().Len() < 6 {
			t.Errorf("%s: what a put tells of before is a %v", version, kv)
		}
	}
}
