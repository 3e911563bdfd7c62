package httpapi

import (
	"errors"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// writeExpiring is write for a put that gets a lease of its own.
func (a *api) writeExpiring(
	w http.ResponseWriter, r *http.Request, put *kv.PutRequest, c conditions, ttl int64,
) (kv.TxnResponse, error) {
	lease, err := a.store.LeaseGrant(r.Context(), kv.LeaseGrantRequest{TTL: ttl})
	if err != nil {
		return kv.TxnResponse{}, err
	}
	put.Lease = lease.ID
	resp, err := a.write(w, r, put.Key, kv.Op{Put: put}, c)
	_, isRefused := errors.AsType[problemError](err)
	switch {
	case err == nil:
		w.Header()[kvjson.Lease] = []string{leaseText(lease.ID)}
	case isRefused || errors.Is(err, kv.ErrPermissionDenied):
		// A client that polls for a lock would pile up leases. If this fails, the lease expires.
		_, _ = a.store.LeaseRevoke(r.Context(), lease.ID)
	}
	return resp, err
}
