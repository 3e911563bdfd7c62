package gateway

import (
	"context"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.etcd.io/etcd/api/v3/etcdserverpb/gw"
	electiongw "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb/gw"
	lockgw "go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb/gw"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// newServices returns the handler for /v3/, which forwards calls over conn.
func newServices(conn *grpc.ClientConn, opts *Options) (*websockets, error) {
	mux := runtime.NewServeMux(
		runtime.WithIncomingHeaderMatcher(metadataKey), runtime.WithErrorHandler(answerError),
		runtime.WithStreamErrorHandler(statusOf),
		runtime.WithMarshalerOption(runtime.MIMEWildcard, newJSON(messageBytesMax(opts))))
	for _, register := range []func(context.Context, *runtime.ServeMux, *grpc.ClientConn) error{
		gw.RegisterKVHandler, gw.RegisterWatchHandler, gw.RegisterLeaseHandler,
		gw.RegisterClusterHandler, gw.RegisterMaintenanceHandler, gw.RegisterAuthHandler,
		lockgw.RegisterLockHandler, electiongw.RegisterElectionHandler,
	} {
		if err := register(context.Background(), mux, conn); err != nil {
			return nil, err
		}
	}
	counted := memory{opts.Ledger}.countBodies(mux, messageBytesMax(opts))
	return newWebsockets(counted, messageBytesMax(opts)), nil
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
