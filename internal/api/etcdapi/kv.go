package etcdapi

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// kvServer is etcd's KV service. Its handlers return self-encoding replies instead of
// etcd's messages, so kvDescription registers them in place of pb.KVServer's methods.
type kvServer struct {
	pb.UnimplementedKVServer
	api *API
}

// kvDescription returns etcd's description of the KV service, with the handlers of
// kvServer.
func kvDescription() *grpc.ServiceDesc {
	desc := pb.KV_ServiceDesc
	desc.Methods = []grpc.MethodDesc{
		{MethodName: "Range", Handler: handler((*kvServer).get)},
		{MethodName: "Put", Handler: handler((*kvServer).put)},
		{MethodName: "DeleteRange", Handler: handler((*kvServer).delete)},
		{MethodName: "Txn", Handler: handleTxn},
		{MethodName: "Compact", Handler: handler((*kvServer).compact)},
	}
	return &desc
}

// handler adapts a kvServer method to a gRPC handler.
func handler[Request any](
	call func(*kvServer, context.Context, *Request) (reply, error),
) grpc.MethodHandler {
	return func(
		srv any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
	) (any, error) {
		r := new(Request)
		if err := decode(r); err != nil {
			return nil, err
		}
		return call(srv.(*kvServer), ctx, r)
	}
}

// get reads a key or a range of them.
func (s *kvServer) get(ctx context.Context, r *pb.RangeRequest) (reply, error) {
	if err := checkRange(r); err != nil {
		return nil, err
	}
	var (
		req  = rangeRequest(r)
		read kv.RangeResponse
		err  error
	)
	switch {
	case len(r.RangeEnd) == 0:
		read, err = s.api.readPages(ctx, req)
	case selects(r):
		read, err = s.api.readSelection(admission.ForList(ctx), r, &req)
	default:
		read, err = s.api.readAll(admission.ForList(ctx), &req)
	}
	if err != nil {
		return nil, toEtcdError(err)
	}
	applyRangeOptions(r, &read)
	return &rangeReply{replyHeader: s.api.replyHeader(ctx, read.Revision), read: read}, nil
}

// put sets a key.
func (s *kvServer) put(ctx context.Context, r *pb.PutRequest) (reply, error) {
	if err := checkPut(r); err != nil {
		return nil, err
	}
	var single struct {
		put kv.PutRequest
		ops [1]kv.Op
	}
	single.put = putRequest(r)
	single.ops[0].Put = &single.put
	resp, held, err := s.api.storeTxn(ctx, kv.TxnRequest{Success: single.ops[:]})
	if held.ReleaseAfter(ctx); err != nil {
		return nil, toEtcdError(err)
	}
	return &putReply{
		replyHeader: s.api.replyHeader(ctx, resp.Revision), prev: resp.Results[0].Put.Prev,
	}, nil
}

// delete deletes a key or a range of them.
func (s *kvServer) delete(ctx context.Context, r *pb.DeleteRangeRequest) (reply, error) {
	if err := checkDelete(r); err != nil {
		return nil, err
	}
	ops := []kv.Op{{Delete: new(deleteRequest(r))}}
	resp, err := s.api.runTxn(ctx, kv.TxnRequest{Success: ops})
	if err != nil {
		return nil, toEtcdError(err)
	}
	return &deleteReply{
		replyHeader: s.api.replyHeader(ctx, resp.Revision), deleted: *resp.Results[0].Delete,
	}, nil
}

// txn runs a transaction.
func (s *kvServer) txn(ctx context.Context, r *pb.TxnRequest) (reply, error) {
	if err := checkTxn(r, s.api.limits.OpsMax); err != nil {
		return nil, err
	}
	if ranges := rangesBelowZero(nil, r); len(ranges) > 0 {
		switch _, err := s.api.checkUncompacted(ctx); {
		case err == nil:
			for _, read := range ranges {
				read.Revision = 0
			}
		case !errors.Is(err, kv.ErrCompacted):
			return nil, toEtcdError(err)
		}
	}
	req, err := txnRequest(r)
	if err != nil {
		return nil, toEtcdError(err)
	}
	resp, err := s.api.runTxn(ctx, req)
	if err != nil {
		// As in etcd, duplicate keys are reported before missing permissions.
		return nil, toEtcdError(cmp.Or(req.CheckDuplicates(), err))
	}
	header := s.api.replyHeader(ctx, resp.Revision)
	return &txnReply{replyHeader: header, request: r, resp: resp}, nil
}

// compact removes the history below a revision. Once it has returned, reads and watches
// below that fail. The disk space is freed in the background, and the option Physical
// does not wait for it.
func (s *kvServer) compact(ctx context.Context, r *pb.CompactionRequest) (reply, error) {
	rev, err := s.api.store.Compact(ctx, kv.Revision(r.Revision))
	if r.Revision == 0 && errors.Is(err, kv.ErrCompacted) { // in etcd, only after a compaction
		rev, err = s.api.checkUncompacted(ctx)
	}
	if err != nil {
		return nil, toEtcdError(err)
	}
	return s.api.replyHeader(ctx, rev), nil
}

// checkUncompacted returns the current revision of the caller's tenant, or kv.ErrCompacted if that
// has lost any history.
func (a *API) checkUncompacted(ctx context.Context) (kv.Revision, error) {
	ctx, _ = a.users.AsNodeInTenant(ctx)
	resp, err := a.store.Range(ctx, kv.RangeRequest{
		Range: kv.PointRange([]byte{0}), Revision: kv.FirstRevision, CountOnly: true,
	})
	return resp.Revision, err
}
