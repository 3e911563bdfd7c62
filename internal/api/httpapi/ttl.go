package httpapi

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/miruvor/miruvor/internal/expiring"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// writeExpiring is write for a put that gets a lease of its own.
func (a *api) writeExpiring(
	w http.ResponseWriter, r *http.Request, put *kv.PutRequest, c conditions, ttl int64,
) (resp kv.TxnResponse, _ error) {
	var refusal error
	err := expiring.Put(r.Context(), a.store, put, ttl, func() (_ bool, err error) {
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
