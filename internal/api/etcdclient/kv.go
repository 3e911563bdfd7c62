package etcdclient

import (
	"cmp"
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// invoke calls a unary method, and returns its response of type R.
func invoke[R any](ctx context.Context, c *Client, p policy, method string, req any) (*R, error) {
	return call(ctx, c, p, unary[R](method, req))
}

func unary[R any](method string, req any) func(context.Context, *grpc.ClientConn) (*R, error) {
	return func(ctx context.Context, conn *grpc.ClientConn) (*R, error) {
		resp := new(R)
		return resp, conn.Invoke(ctx, "/etcdserverpb."+method, req, resp)
	}
}

func headRequest(at kv.Revision) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte{0}, CountOnly: true, Revision: int64(at)}
}

func revisionOf(h *pb.ResponseHeader) kv.Revision { return kv.Revision(h.GetRevision()) }

// Head implements follow.Source.
func (c *Client) Head(ctx context.Context, at kv.Revision) (follow.Head, error) {
	resp, err := invoke[pb.RangeResponse](ctx, c, quickRead, "KV/Range", headRequest(at))
	if r, ok := errors.AsType[replaced](err); ok && at == 0 {
		return r.by, nil
	}
	head := headOf(resp)
	head.Term = resp.GetHeader().GetRaftTerm()
	return head, err
}

func headOf(resp *pb.RangeResponse) follow.Head {
	h := resp.GetHeader()
	return follow.Head{Cluster: kv.ClusterID(h.GetClusterId()), Revision: revisionOf(h)}
}

// Range implements follow.Source.
func (c *Client) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := invoke[pb.RangeResponse](ctx, c, longRead, "KV/Range", rangeRequest(&req))
	return *rangeResponse(&req, resp), err
}

// Peek implements follow.Source.
func (c *Client) Peek(ctx context.Context, req kv.RangeRequest) (_ kv.RangeResponse, err error) {
	var resp *pb.RangeResponse
	var refusal error
	read := unary[pb.RangeResponse]("KV/Range", rangeRequest(&req))
	for _, ch := range c.surveys.latest().channels {
		unchecked := &channel{member: ch.member, conn: ch.conn}
		if resp, err = try(ctx, unchecked, quickRead, read); err == nil {
			return *rangeResponse(&req, resp), nil
		}
		if errors.Is(err, follow.ErrDenied) || errors.Is(err, errTLS) {
			refusal = kv.Because(follow.ErrDenied, "%v", err)
		}
	}
	return kv.RangeResponse{}, cmp.Or(refusal, err)
}

// Txn implements follow.Source.
func (c *Client) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	p := write
	p.once = !mvcc.ReadOnly(&req)
	resp, err := invoke[pb.TxnResponse](ctx, c, p, "KV/Txn", txnRequest(&req))
	if errors.Is(err, kv.ErrNoSpace) {
		resp, err = c.txnWithoutSpace(ctx, &req, err)
	}
	if err != nil {
		return kv.TxnResponse{}, err
	}
	return *txnResponse(&req, resp), nil
}

// txnWithoutSpace is for a full etcd, which may refuse any transaction before it looks at its
// fence. It still takes DeleteRange: that of the transaction, or one of no keys to find the fence.
func (c *Client) txnWithoutSpace(
	ctx context.Context, req *kv.TxnRequest, refusal error,
) (*pb.TxnResponse, error) {
	if len(req.Compares) == 0 && len(req.Success) == 1 && req.Success[0].Delete != nil {
		resp, err := invoke[pb.DeleteRangeResponse](ctx, c, write, "KV/DeleteRange",
			requestOps(req.Success)[0].GetRequestDeleteRange())
		return &pb.TxnResponse{
			Header: resp.GetHeader(), Succeeded: true, Responses: []*pb.ResponseOp{
				{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: resp}},
			},
		}, err
	}
	_, err := invoke[pb.DeleteRangeResponse](ctx, c, quickRead, "KV/DeleteRange",
		&pb.DeleteRangeRequest{Key: []byte{1}, RangeEnd: []byte{1}})
	if errors.Is(err, kv.ErrFenced) {
		return nil, err
	}
	return nil, refusal
}

// Compact implements follow.Source.
func (c *Client) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	resp, err := invoke[pb.CompactionResponse](ctx, c, write, "KV/Compact",
		&pb.CompactionRequest{Revision: int64(rev)})
	return revisionOf(resp.GetHeader()), err
}

// Bounds returns the key and the range end of r for etcd.
func Bounds(r kv.Range) (key, end []byte) {
	switch key, end = r.Start, r.End; {
	case r.Empty():
		return []byte{1}, []byte{1}
	case r.IsPoint():
		end = nil
	case end == nil:
		end = []byte{0}
	}
	if len(key) == 0 {
		key = []byte{0}
	}
	return key, end
}

// rangeRequest ignores Select, which only allows a store to omit keys.
func rangeRequest(req *kv.RangeRequest) *pb.RangeRequest {
	to := &pb.RangeRequest{
		Limit: int64(req.Limit), Revision: int64(req.Revision),
		KeysOnly: req.KeysOnly, CountOnly: req.CountOnly,
	}
	if to.Key, to.RangeEnd = Bounds(req.Range); req.Reverse {
		to.SortOrder = pb.RangeRequest_DESCEND
	}
	return to
}

func rangeResponse(req *kv.RangeRequest, resp *pb.RangeResponse) *kv.RangeResponse {
	all := keyValues(resp.GetKvs())
	to := &kv.RangeResponse{Revision: revisionOf(resp.GetHeader()), KVs: all[:req.Fit(all)]}
	if to.More = resp.GetMore() || len(to.KVs) < len(all); req.CountOnly || req.WantCount {
		to.Count = resp.GetCount()
	}
	return to
}

// KeyValue converts a version. The result aliases k.
func KeyValue(k *mvccpb.KeyValue) kv.KeyValue {
	return kv.KeyValue{
		Key: k.GetKey(), Value: k.GetValue(), Lease: kv.LeaseID(k.GetLease()),
		CreateRevision: kv.Revision(k.GetCreateRevision()),
		ModRevision:    kv.Revision(k.GetModRevision()), Version: k.GetVersion(),
	}
}

func keyValues(from []*mvccpb.KeyValue) (to []kv.KeyValue) {
	for _, k := range from {
		to = append(to, KeyValue(k))
	}
	return to
}

func txnRequest(req *kv.TxnRequest) *pb.TxnRequest {
	to := &pb.TxnRequest{Success: requestOps(req.Success), Failure: requestOps(req.Failure)}
	for _, c := range req.Compares {
		to.Compare = append(to.Compare, compare(c))
	}
	return to
}

// compare converts a condition. Targets and relations have etcd's numbers.
func compare(c kv.Compare) *pb.Compare {
	to := &pb.Compare{
		Key: c.Key, RangeEnd: c.RangeEnd,
		Target: pb.Compare_CompareTarget(c.Target), Result: pb.Compare_CompareResult(c.Relation),
	}
	switch c.Target {
	case kv.CompareVersion:
		to.TargetUnion = &pb.Compare_Version{Version: c.Number}
	case kv.CompareCreate:
		to.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: c.Number}
	case kv.CompareMod:
		to.TargetUnion = &pb.Compare_ModRevision{ModRevision: c.Number}
	case kv.CompareValue:
		to.TargetUnion = &pb.Compare_Value{Value: c.Value}
	case kv.CompareLease:
		to.TargetUnion = &pb.Compare_Lease{Lease: c.Number}
	}
	return to
}

// requestOps converts a branch. A put asks for the previous version, which tells the new one.
func requestOps(ops []kv.Op) (list []*pb.RequestOp) {
	for _, op := range ops {
		to := new(pb.RequestOp)
		switch {
		case op.Range != nil:
			to.Request = &pb.RequestOp_RequestRange{RequestRange: rangeRequest(op.Range)}
		case op.Put != nil:
			to.Request = &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{
				Key: op.Put.Key, Value: op.Put.Value, Lease: int64(op.Put.Lease), PrevKv: true,
				IgnoreValue: op.Put.IgnoreValue, IgnoreLease: op.Put.IgnoreLease,
			}}
		case op.Delete != nil:
			del := &pb.DeleteRangeRequest{PrevKv: op.Delete.PrevKV}
			del.Key, del.RangeEnd = Bounds(op.Delete.Range)
			to.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: del}
		case op.Txn != nil:
			to.Request = &pb.RequestOp_RequestTxn{RequestTxn: txnRequest(op.Txn)}
		}
		list = append(list, to)
	}
	return list
}

func txnResponse(req *kv.TxnRequest, resp *pb.TxnResponse) *kv.TxnResponse {
	to := &kv.TxnResponse{Revision: revisionOf(resp.GetHeader()), Succeeded: resp.GetSucceeded()}
	ops := req.Failure
	if to.Succeeded {
		ops = req.Success
	}
	answers := make([]*pb.ResponseOp, len(ops))
	copy(answers, resp.GetResponses())
	for i, op := range ops {
		to.Results = append(to.Results, result(op, answers[i]))
	}
	return to
}

func result(op kv.Op, answer *pb.ResponseOp) (to kv.Result) {
	switch {
	case op.Range != nil:
		to.Range = rangeResponse(op.Range, answer.GetResponseRange())
	case op.Put != nil:
		prev := answer.GetResponsePut().GetPrevKv()
		to.Put = &kv.PutResponse{Version: prev.GetVersion() + 1}
		if op.Put.PrevKV && prev != nil {
			to.Put.Prev = new(KeyValue(prev))
		}
	case op.Delete != nil:
		del := answer.GetResponseDeleteRange()
		to.Delete = &kv.DeleteResponse{Deleted: del.GetDeleted(), Prev: keyValues(del.GetPrevKvs())}
	case op.Txn != nil:
		to.Txn = txnResponse(op.Txn, answer.GetResponseTxn())
	}
	return to
}
