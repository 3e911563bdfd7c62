package httpapi

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

// keyRoute begins the paths of single keys.
const keyRoute = "/v1/kv/"

// keyOf returns the key in a path that begins with keyRoute: the rest, percent-decoded
// once. URL.Path has exactly that, as the prefix has no escapes.
func (a *api) keyOf(r *http.Request) ([]byte, error) {
	key := r.URL.Path[len(keyRoute):]
	if key == "" {
		return nil, kv.Invalid("key is empty; for a list of keys leave the last / out")
	}
	return a.checkedKey(key)
}

func (a *api) checkedKey(key string) ([]byte, error) {
	if len(key) > a.limits.KeyBytesMax {
		return nil, kv.Invalid("key is %d bytes, the limit is %d", len(key), a.limits.KeyBytesMax)
	}
	return []byte(key), nil
}

// getKey handles GET and HEAD /v1/kv/{key}: the value, raw.
func (a *api) getKey(w http.ResponseWriter, r *http.Request) error {
	key, err := a.keyOf(r)
	if err != nil {
		return err
	}
	conditions, err := parseConditions(r.Header)
	if err != nil {
		return err
	}
	req := kv.RangeRequest{Range: kv.PointRange(key)}
	if err := setReadOptions(r, &req); err != nil {
		return err
	}
	resp, err := a.read(r.Context(), req)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, resp.Revision)
	if len(resp.KVs) == 0 {
		return keyNotFound(key)
	}
	return sendKey(w, r, &resp.KVs[0], &conditions)
}

// setReadOptions parses the query of a read of a single key.
func setReadOptions(r *http.Request, req *kv.RangeRequest) error {
	if r.URL.RawQuery == "" {
		return nil
	}
	q := parseQuery(r, "revision", "consistency")
	req.Revision = q.revision("revision")
	req.Serializable = q.serializable()
	return q.err
}

func sendKey(
	w http.ResponseWriter, r *http.Request, pair *kv.KeyValue, conditions *conditions,
) error {
	if !conditions.matched(pair) {
		return preconditionFailed(w, conditions, pair)
	}
	header := w.Header()
	describeKey(header, pair)
	if conditions.noneMatch.matches(pair) {
		w.WriteHeader(http.StatusNotModified)
		return nil
	}
	part, err := partOf(w, r, pair)
	if err != nil {
		return err
	}
	header["Content-Type"] = bytesType
	header["X-Content-Type-Options"] = noSniff
	if part != nil {
		sendPart(w, *part, pair.Value)
		return nil
	}
	header["Content-Length"] = []string{strconv.Itoa(len(pair.Value))}
	w.WriteHeader(http.StatusOK)
	if r.Method != http.MethodHead {
		_, _ = w.Write(pair.Value)
	}
	return nil
}

// putKey handles PUT /v1/kv/{key}: the body, raw, becomes the value.
func (a *api) putKey(w http.ResponseWriter, r *http.Request) error {
	key, err := a.keyOf(r)
	if err != nil {
		return err
	}
	if r.Header["Content-Range"] != nil {
		return kv.Invalid("Content-Range: a value is put whole")
	}
	put := kv.PutRequest{Key: key}
	ttl, err := setPutOptions(r, &put)
	if err != nil {
		return err
	}
	conditions, err := parseConditions(r.Header)
	if err != nil {
		return err
	}
	if put.Value, err = readBody(w, r, a.limits.RequestBytesMax); err != nil {
		return err
	}
	var resp kv.TxnResponse
	if ttl > 0 {
		resp, err = a.writeExpiring(w, r, &put, conditions, ttl)
	} else {
		resp, err = a.write(w, r, key, kv.Op{Put: &put}, conditions)
	}
	if err != nil {
		return err
	}
	done := resp.Results[0].Put
	header := w.Header()
	header[kvjson.ETag] = []string{etag(resp.Revision)}
	header[kvjson.Version] = []string{strconv.FormatInt(done.Version, 10)}
	switch {
	case done.Prev != nil:
		sendPrev(w, r, done.Prev)
	case done.Version == 1:
		w.WriteHeader(http.StatusCreated)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
	return nil
}

// deleteKey handles DELETE /v1/kv/{key}.
func (a *api) deleteKey(w http.ResponseWriter, r *http.Request) error {
	key, err := a.keyOf(r)
	if err != nil {
		return err
	}
	del := kv.DeleteRequest{Range: kv.PointRange(key)}
	if del.PrevKV, err = wantsPrev(r); err != nil {
		return err
	}
	conditions, err := parseConditions(r.Header)
	if err != nil {
		return err
	}
	resp, err := a.write(w, r, key, kv.Op{Delete: &del}, conditions)
	if err != nil {
		return err
	}
	done := resp.Results[0].Delete
	switch {
	case done.Deleted == 0:
		return keyNotFound(key)
	case len(done.Prev) > 0:
		sendPrev(w, r, &done.Prev[0])
	default:
		w.WriteHeader(http.StatusNoContent)
	}
	return nil
}

// sendPrev answers a write that requested the previous value.
func sendPrev(w http.ResponseWriter, r *http.Request, prev *kv.KeyValue) {
	w.Header()[kvjson.PrevRevision] = []string{strconv.FormatInt(int64(prev.ModRevision), 10)}
	answer(w, r, http.StatusOK, kvjson.BytesType, prev.Value)
}

// setPutOptions parses the query of a put. It returns the time to live in seconds, 0 for none.
func setPutOptions(r *http.Request, put *kv.PutRequest) (ttl int64, err error) {
	if r.URL.RawQuery == "" {
		return 0, nil
	}
	q := parseQuery(r, "prev", "lease", "ttl")
	put.PrevKV = q.flag("prev")
	switch {
	case q.err != nil:
		err = q.err
	case q.values.Has("lease") && q.values.Has("ttl"):
		err = kv.Invalid("ttl makes a lease, so it excludes lease")
	case q.values.Has("lease"):
		put.Lease, err = parseLease("lease", q.values.Get("lease"))
	case q.values.Has("ttl"):
		if ttl, err = notation.TTL(q.values.Get("ttl")); err != nil {
			err = kv.Invalid("ttl is %q, %v", q.values.Get("ttl"), err)
		}
	}
	return ttl, err
}

func wantsPrev(r *http.Request) (bool, error) {
	if r.URL.RawQuery == "" {
		return false, nil
	}
	q := parseQuery(r, "prev")
	return q.flag("prev"), q.err
}

func keyNotFound(key []byte) error {
	const shown = 64
	if len(key) > shown {
		return fmt.Errorf("%w: %q… (%d bytes)", kv.ErrKeyNotFound, key[:shown], len(key))
	}
	return fmt.Errorf("%w: %q", kv.ErrKeyNotFound, key)
}
