package httpapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

// leaseRoute is the prefix of the paths of single leases; keepAliveSuffix is the end of
// the path of a renewal.
const (
	leaseRoute      = "/v1/leases/"
	keepAliveSuffix = "/keepalive"
)

// bodyBytesMax limits the JSON of requests with a few numbers.
const bodyBytesMax = 4 << 10

// grantLease handles POST /v1/leases.
func (a *api) grantLease(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.Grant
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	req, err := j.Decode()
	if err != nil {
		return err
	}
	lease, err := a.store.LeaseGrant(r.Context(), req)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, lease.Revision)
	w.Header().Set("Location", leaseRoute+leaseText(lease.ID))
	return answerLine(w, r, http.StatusCreated, kvjson.NewLease(lease, false))
}

// listLeases handles GET /v1/leases.
func (a *api) listLeases(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	list, err := a.ledger.Leases(r.Context(), a.store)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, list.Revision)
	return answerLine(w, r, http.StatusOK, kvjson.NewLeases(list))
}

// getLease handles GET /v1/leases/{id}.
func (a *api) getLease(w http.ResponseWriter, r *http.Request) error {
	id, err := leaseOf(r, "")
	if err != nil {
		return err
	}
	q := parseQuery(r, "keys")
	withKeys := q.flag("keys")
	if q.err != nil {
		return q.err
	}
	lease, err := a.ledger.Lease(r.Context(), a.store, id, withKeys)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, lease.Revision)
	return answerLine(w, r, http.StatusOK, kvjson.NewLease(lease, withKeys))
}

// keepAlive handles POST /v1/leases/{id}/keepalive.
func (a *api) keepAlive(w http.ResponseWriter, r *http.Request) error {
	id, err := leaseOf(r, keepAliveSuffix)
	if err != nil {
		return err
	}
	if err := requireEmpty(w, r); err != nil {
		return err
	}
	lease, err := a.store.LeaseKeepAlive(r.Context(), id)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, lease.Revision)
	return answerLine(w, r, http.StatusOK, kvjson.NewLease(lease, false))
}

// revokeLease handles DELETE /v1/leases/{id}.
func (a *api) revokeLease(w http.ResponseWriter, r *http.Request) error {
	id, err := leaseOf(r, "")
	if err != nil {
		return err
	}
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	revision, err := a.store.LeaseRevoke(r.Context(), id)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, revision)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// leaseOf returns the lease ID in a path between leaseRoute and suffix.
func leaseOf(r *http.Request, suffix string) (kv.LeaseID, error) {
	path := r.URL.Path
	return parseLease("the lease of the path", path[len(leaseRoute):len(path)-len(suffix)])
}

// parseLease accepts any number: only the store knows which leases exist.
func parseLease(name, text string) (kv.LeaseID, error) {
	id, err := strconv.ParseInt(text, 10, 64)
	if err == nil {
		return kv.LeaseID(id), nil
	}
	if id, err := notation.Lease(text); err == nil {
		return 0, kv.Invalid("%s is %q, hexadecimal as etcdctl shows it; here it is %d",
			name, text, id)
	}
	return 0, kv.Invalid("%s is %q, it must be a whole number of at most 63 bits", name, text)
}

func leaseText(id kv.LeaseID) string { return strconv.FormatInt(int64(id), 10) }

// answerLine answers with v as one line of JSON.
func answerLine(w http.ResponseWriter, r *http.Request, code int, v any) error {
	var body bytes.Buffer
	encoder := json.NewEncoder(&body)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(v); err != nil {
		return err
	}
	answer(w, r, code, kvjson.JSONType, body.Bytes())
	return nil
}
