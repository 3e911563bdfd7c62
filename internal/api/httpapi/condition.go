package httpapi

import (
	"net/http"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// conditions are the conditions of RFC 9110, section 13, in the order of 13.2.2:
// If-Match, then If-None-Match. Those about dates do not apply, as keys have none.
// Requests that would fail without conditions get the same error as without them
// (13.2.1).
type conditions struct {
	match     tags
	noneMatch tags
}

func parseConditions(header http.Header) (conditions, error) {
	// Index by canonical name, which is cheaper than Header.Get.
	match, noneMatch := header["If-Match"], header["If-None-Match"]
	if match == nil && noneMatch == nil {
		return conditions{}, nil
	}
	var c conditions
	var err error
	if c.match, err = parseTags("If-Match", match); err != nil {
		return c, err
	}
	c.noneMatch, err = parseTags("If-None-Match", noneMatch)
	return c, err
}

// none reports whether there are no conditions.
func (c *conditions) none() bool { return !c.match.given && !c.noneMatch.given }

// matched reports whether If-Match holds for a key's version, nil for none.
func (c *conditions) matched(pair *kv.KeyValue) bool {
	return !c.match.given || c.match.matches(pair)
}

// hold reports whether both conditions hold for a key's version, nil for none.
func (c *conditions) hold(pair *kv.KeyValue) bool {
	return c.matched(pair) && !c.noneMatch.matches(pair)
}

// noRevision differs from every mod revision.
const noRevision kv.Revision = -1

// newest returns the tag of If-Match that the key most likely has.
func (c *conditions) newest() kv.Revision {
	if len(c.match.revisions) == 0 {
		return noRevision
	}
	return slices.Max(c.match.revisions)
}

// compares translates c to transaction compares. These can't express "or", so it uses
// only the expected tag of If-Match.
func (c *conditions) compares(key []byte, expected kv.Revision) []kv.Compare {
	var list []kv.Compare
	add := func(target kv.Target, relation kv.Relation, number kv.Revision) {
		list = append(list, kv.Compare{
			Key: key, Target: target, Relation: relation, Number: int64(number),
		})
	}
	switch {
	case c.match.any:
		add(kv.CompareVersion, kv.NotEqual, 0)
	case c.match.given:
		add(kv.CompareMod, kv.Equal, expected)
	}
	if c.noneMatch.any {
		add(kv.CompareVersion, kv.Equal, 0)
	}
	for _, revision := range c.noneMatch.revisions {
		add(kv.CompareMod, kv.NotEqual, revision)
	}
	return list
}

// write runs op if the conditions hold for key, in one transaction.
func (a *api) write(
	w http.ResponseWriter, r *http.Request, key []byte, op kv.Op, c conditions,
) (kv.TxnResponse, error) {
	req := kv.TxnRequest{Success: []kv.Op{op}}
	if !c.none() {
		if n := len(c.compares(key, noRevision)); n > a.limits.OpsMax {
			return kv.TxnResponse{}, kv.Invalid("If-None-Match has %d tags; a write may have "+
				"%d conditions", len(c.noneMatch.revisions), a.limits.OpsMax)
		}
		current := &kv.RangeRequest{Range: kv.PointRange(key), KeysOnly: true}
		req.Failure = []kv.Op{{Range: current}}
	}
	// Each round finds a later version than the one before, and its tag is in the list.
	for expected := c.newest(); ; {
		req.Compares = c.compares(key, expected)
		resp, err := a.runTxn(r.Context(), req)
		if err != nil {
			return resp, err
		}
		a.recordRevision(w, r, resp.Revision)
		if resp.Succeeded {
			return resp, nil
		}
		found := resp.Results[0].Range.KVs
		switch {
		case len(found) == 0 && op.Delete != nil:
			return resp, keyNotFound(key)
		case len(found) == 0:
			return resp, preconditionFailed(w, &c, nil)
		case !c.hold(&found[0]):
			return resp, preconditionFailed(w, &c, &found[0])
		}
		expected = found[0].ModRevision
	}
}

// preconditionFailed returns the error, with the current version if there is one.
func preconditionFailed(w http.ResponseWriter, c *conditions, current *kv.KeyValue) error {
	if current == nil {
		return problemError{kvjson.PreconditionFailed.New("there is no such key")}
	}
	describeKey(w.Header(), current)
	detail := "the key's tag is " + etag(current.ModRevision)
	if c.match.weak {
		detail += "; If-Match never holds for a weak tag, which begins with W/"
	}
	return problemError{kvjson.PreconditionFailed.New(detail)}
}

// refuseConditions refuses conditions for a write of several keys: only single keys
// have tags, and the client relies on its condition.
func refuseConditions(route string, r *http.Request) error {
	if r.Method == http.MethodGet || route == keyRoute+"{key}" || route == "" {
		return nil
	}
	for _, name := range []string{"If-Match", "If-None-Match"} {
		if r.Header[name] != nil && r.Method != http.MethodHead {
			return kv.Invalid("%s is for a single key, below %s; a transaction (POST /v1/txn) "+
				"compares whatever you like", name, keyRoute)
		}
	}
	return nil
}
