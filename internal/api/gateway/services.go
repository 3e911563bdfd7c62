package gateway

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// services has what all methods share. mux is of the library that etcd uses, so routing, metadata
// and the form of errors are etcd's.
type services struct {
	server *grpcserver.Server
	ledger *admission.Ledger
	mux    *runtime.ServeMux
	json   *boundedJSON
}

// method is a method of one of etcd's services.
type method struct {
	*services
	protoreflect.MethodDescriptor
	// path is the one in gRPC.
	path    string
	request protoreflect.MessageType
}

// newServices returns the handler for /v3/.
func newServices(opts *Options) (*websockets, error) {
	s := &services{server: opts.Server, ledger: opts.Ledger, json: newJSON(messageBytesMax(opts))}
	s.mux = runtime.NewServeMux(
		runtime.WithIncomingHeaderMatcher(metadataKey), runtime.WithErrorHandler(answerError),
		runtime.WithStreamErrorHandler(statusOf),
		runtime.WithMarshalerOption(runtime.MIMEWildcard, s.json))
	for _, desc := range slices.Backward(etcdMethods()) { // the mux tries its last route first
		if err := s.route(desc); err != nil {
			return nil, err
		}
	}
	counted := memory{opts.Ledger}.countBodies(s.mux, opts)
	return newWebsockets(counted, messageBytesMax(opts)), nil
}

// etcdMethods returns the methods of all services, those of KV first.
func etcdMethods() (all []protoreflect.MethodDescriptor) {
	for _, file := range []protoreflect.FileDescriptor{
		pb.File_rpc_proto, v3lockpb.File_v3lock_proto, v3electionpb.File_v3election_proto,
	} {
		for i := range file.Services().Len() {
			methods := file.Services().Get(i).Methods()
			for j := range methods.Len() {
				all = append(all, methods.Get(j))
			}
		}
	}
	return all
}

// route serves a method at the paths that etcd's protos give it, if any.
func (s *services) route(desc protoreflect.MethodDescriptor) error {
	rule, _ := proto.GetExtension(desc.Options(), annotations.E_Http).(*annotations.HttpRule)
	if rule == nil {
		return nil
	}
	request, err := protoregistry.GlobalTypes.FindMessageByName(desc.Input().FullName())
	m := &method{s, desc, fmt.Sprintf("/%s/%s", desc.Parent().FullName(), desc.Name()), request}
	for _, r := range append([]*annotations.HttpRule{rule}, rule.AdditionalBindings...) {
		err = errors.Join(err, s.mux.HandlePath(http.MethodPost, r.GetPost(), m.serve))
	}
	return err
}

// messageBytesMax returns the size limit of a JSON request message. Base64 makes bytes a
// third longer.
func messageBytesMax(opts *Options) int {
	return 2*opts.Limits.RequestBytesMax + messageOverheadBytes
}

// metadataKey returns the gRPC metadata for a header, if it is passed on.
func metadataKey(header string) (string, bool) {
	if header == kvjson.TenantHeader {
		return header, true
	}
	return runtime.DefaultHeaderMatcher(header)
}
