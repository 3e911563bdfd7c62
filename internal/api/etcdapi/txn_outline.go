package etcdapi

import (
	"context"
	"iter"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// countedTxn is a TxnRequest that the codec decodes only once the ledger has the memory for it.
type countedTxn struct {
	request pb.TxnRequest
	ctx     context.Context
	api     *API
	// refusal says why the request was not decoded.
	refusal error
}

// handleTxn is the gRPC handler of kvServer.txn.
func handleTxn(
	srv any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor,
) (any, error) {
	s := srv.(*kvServer)
	t := &countedTxn{ctx: ctx, api: s.api}
	if err := decode(t); err != nil {
		return nil, err
	}
	if t.refusal != nil {
		return nil, toEtcdError(t.refusal)
	}
	return s.txn(ctx, &t.request)
}

// admit waits for the memory of the request, and reports whether it may be decoded.
func (t *countedTxn) admit(data []byte) bool {
	var o admission.Outline
	outlineTxn(&o, data, t.api.limits.OpsMax, 1)
	held, err := t.api.limiters.ledger.AwaitTxn(t.ctx, o)
	held.ReleaseAfter(t.ctx)
	t.refusal = err
	return err == nil
}

// outlineTxn adds an encoded TxnRequest to o. opsMax is as for checkTxn.
func outlineTxn(o *admission.Outline, data []byte, opsMax, depth int) {
	const compares, success, failure, nested = 1, 2, 3, 4
	if depth > kv.TxnDepthMax {
		o.Ops, o.TooMany = o.Ops+len(data)/2, true
		return
	}
	var lists [failure + 1]int
	for field := range messagesIn(data) {
		if field <= failure {
			lists[field]++
		}
	}
	longest := max(lists[compares], lists[success], lists[failure])
	o.Ops += lists[compares] + lists[success] + lists[failure]
	o.TooMany = o.TooMany || longest > opsMax
	for field, op := range messagesIn(data) {
		if field != success && field != failure {
			continue
		}
		for kind, request := range messagesIn(op) {
			if kind == nested {
				outlineTxn(o, request, opsMax-longest, depth+1)
			}
		}
	}
}

// messagesIn yields the fields of a message that have a length. It ends at a malformed field, as
// decoding does.
func messagesIn(data []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for rest := data; len(rest) > 0; {
			field, kind, head := protowire.ConsumeTag(rest)
			if head < 0 {
				return
			}
			var value []byte
			var n int
			if kind == protowire.BytesType {
				value, n = protowire.ConsumeBytes(rest[head:])
			} else {
				n = protowire.ConsumeFieldValue(field, kind, rest[head:])
			}
			if n < 0 || kind == protowire.BytesType && !yield(field, value) {
				return
			}
			rest = rest[head+n:]
		}
	}
}
