package etcdapi

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/kv"
)

// Protobuf field numbers.
const (
	txnSucceeded protowire.Number = 2
	txnResponses protowire.Number = 3

	opRange  protowire.Number = 1
	opPut    protowire.Number = 2
	opDelete protowire.Number = 3
	opTxn    protowire.Number = 4
)

// txnReply is a TxnResponse. resp is the store's response to txnRequest(request).
type txnReply struct {
	replyHeader
	request *pb.TxnRequest
	resp    kv.TxnResponse
}

// append implements reply.
func (r *txnReply) append(b []byte) []byte {
	t := txnEncoder{writeRevision: r.resp.Revision, readRevision: r.resp.Revision}
	if hasWritten(&r.resp) {
		t.readRevision--
	}
	return t.txn(r.replyHeader.append(b), r.request, &r.resp)
}

// hasWritten reports whether a transaction has changed anything.
func hasWritten(resp *kv.TxnResponse) bool {
	for i := range resp.Results {
		switch r := &resp.Results[i]; {
		case r.Put != nil, r.Delete != nil && r.Delete.Deleted > 0:
			return true
		case r.Txn != nil && hasWritten(r.Txn):
			return true
		}
	}
	return false
}

// txnEncoder encodes the responses to the operations of a transaction, in the order in
// which they ran. Their headers have only a revision. The header of a nested
// transaction is empty.
type txnEncoder struct {
	// Operations before the first write have readRevision in their header, later ones
	// writeRevision. The two are equal if the transaction wrote nothing. wrote is set
	// once the first write is encoded.
	readRevision, writeRevision kv.Revision
	wrote                       bool
}

// txn appends a TxnResponse without the header.
func (t *txnEncoder) txn(b []byte, r *pb.TxnRequest, resp *kv.TxnResponse) []byte {
	ops := r.Success
	if !resp.Succeeded {
		ops = r.Failure
	} else {
		b = appendVarintField(b, txnSucceeded, 1)
	}
	for i := range ops {
		var at int
		b, at = beginMessage(b, txnResponses)
		b = endMessage(t.op(b, ops[i], &resp.Results[i]), at)
	}
	return b
}

func (t *txnEncoder) op(b []byte, op *pb.RequestOp, result *kv.Result) []byte {
	switch r := op.Request.(type) {
	case *pb.RequestOp_RequestRange:
		b, at := beginMessage(b, opRange)
		applyRangeOptions(r.RequestRange, result.Range)
		read := rangeReply{replyHeader: t.header(), read: *result.Range}
		return endMessage(read.append(b), at)
	case *pb.RequestOp_RequestPut:
		t.wrote = true
		b, at := beginMessage(b, opPut)
		put := putReply{replyHeader: t.header(), prev: result.Put.Prev}
		return endMessage(put.append(b), at)
	case *pb.RequestOp_RequestDeleteRange:
		t.wrote = t.wrote || result.Delete.Deleted > 0
		b, at := beginMessage(b, opDelete)
		deleted := deleteReply{replyHeader: t.header(), deleted: *result.Delete}
		return endMessage(deleted.append(b), at)
	case *pb.RequestOp_RequestTxn:
		b, at := beginMessage(b, opTxn)
		return endMessage(t.txn(replyHeader{}.append(b), r.RequestTxn, result.Txn), at)
	}
	return b
}

func (t *txnEncoder) header() replyHeader {
	if t.wrote {
		return replyHeader{revision: t.writeRevision}
	}
	return replyHeader{revision: t.readRevision}
}
