package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/expiring"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// writeExpiring is write for a put that gets a lease of its own.
func (a *api) writeExpiring(
	w http.ResponseWriter, r *http.Request, put *kv.PutRequest, c conditions, ttl int64,
) (resp kv.TxnResponse, _ error) {
	var refusal error
	run := expiring.Put
	if c.none() {
		run = expiring.Refresh
	}
	err := run(r.Context(), unbinding{a.store}, put, ttl, func() (_ bool, err error) {
		if resp, err = a.write(w, r, put.Key, kv.Op{Put: put}, c); err == nil {
			w.Header()[kvjson.Lease] = []string{leaseText(put.Lease)}
			return true, nil
		}
		if _, isRefused := errors.AsType[problemError](err); isRefused {
			refusal, err = err, nil
		}
		return false, err
	})
	return resp, cmp.Or(err, refusal)
}

// unbinding is a store whose reads leave the request's tenant open. A prefix may lead root to the
// key's tenant, but a grant has no key.
type unbinding struct{ kv.Store }

func (s unbinding) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	return s.Store.Range(auth.Fork(ctx), req)
}
