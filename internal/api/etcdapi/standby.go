package etcdapi

import (
	"context"
	"encoding/json"
	"maps"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// Primary answers the polls of standbys. It checks no permissions.
type Primary interface {
	Catalog(ctx context.Context, p follow.Poll) (*follow.Catalog, error)
}

// standbyDescription describes the one service that etcd lacks. Its messages are JSON in a
// BytesValue.
func (a *API) standbyDescription() *grpc.ServiceDesc {
	handle := func(
		_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
	) (any, error) {
		var req wrapperspb.BytesValue
		if err := decode(&req); err != nil {
			return nil, err
		}
		answer, err := a.catalog(ctx, req.Value)
		return wrapperspb.Bytes(answer), toEtcdError(err)
	}
	return &grpc.ServiceDesc{
		ServiceName: follow.Service, HandlerType: (*any)(nil),
		Methods: []grpc.MethodDesc{{MethodName: "Catalog", Handler: handle}},
	}
}

func (a *API) catalog(ctx context.Context, request []byte) ([]byte, error) {
	const what = "follow the cluster"
	if err := a.users.AdmitStandby(ctx, what); err != nil {
		return nil, err
	}
	var poll follow.Poll
	if err := json.Unmarshal(request, &poll); err != nil {
		return nil, kv.Invalid("the poll of a standby: %v", err)
	}
	poll.Standby.Address = auth.Address(ctx)
	c, err := a.primary.Catalog(ctx, poll)
	if err == nil && c.Contents != nil { // the audit log says who has got the passwords' hashes
		err = a.users.RequireRoot(ctx, what)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(c)
}

// reflected hides that service from reflection, since no proto file has it.
type reflected struct{ middleware }

func (d reflected) GetServiceInfo() map[string]grpc.ServiceInfo {
	services := maps.Clone(d.middleware.GetServiceInfo())
	delete(services, follow.Service)
	return services
}
