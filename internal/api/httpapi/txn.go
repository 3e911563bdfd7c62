package httpapi

import (
	"net/http"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const (
	txnRoute = "/v1/txn"
	// txnBytesPerByte is how much larger a transaction may be in JSON: base64 turns 3 bytes
	// into 4, escapes 1 into 6, and there are field names.
	txnBytesPerByte = 7
	// txnCopies is how often decoding copies a body.
	txnCopies = 4
)

// txn handles POST /v1/txn.
func (a *api) txn(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	body, err := readBody(w, r, a.bodyMax(r))
	if err != nil {
		return err
	}
	ops, longest := kvjson.CountElements(body)
	held, err := a.ledger.AwaitTxn(r.Context(), admission.Outline{
		Ops: ops, TooMany: longest > a.limits.OpsMax, Bytes: txnCopies * len(body),
	})
	if err != nil {
		return err
	}
	defer held.Release()
	var j kvjson.Txn
	if err := kvjson.Decode(body, &j); err != nil {
		return err
	}
	req, err := j.Decode()
	if err != nil {
		return err
	}
	boundReads(&req)
	resp, err := a.runTxn(r.Context(), req)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, resp.Revision)
	result := kvjson.AppendTxnResult(nil, &req, &resp)
	answer(w, r, http.StatusOK, kvjson.JSONType, append(result, '\n'))
	return nil
}

// boundReads limits every read in req to a page.
func boundReads(req *kv.TxnRequest) {
	for _, branch := range [...][]kv.Op{req.Success, req.Failure} {
		for _, op := range branch {
			if get := op.Range; get != nil && (get.BytesMax == 0 || get.BytesMax > pageBytesMax) {
				get.BytesMax = pageBytesMax
			}
			if op.Txn != nil {
				boundReads(op.Txn)
			}
		}
	}
}
