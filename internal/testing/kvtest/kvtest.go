// Package kvtest is the conformance suite of kv.Store. kvfake, the HTTP client and a
// node all pass it, so code that works with one works with the others.
//
// It consists of stories in testdata, of cases in Go (odd keys, limits, paging,
// concurrency), and of random requests whose responses are compared with kvfake's.
//
// Requirements for a store under test:
//
//  1. It holds no user keys and no leases when a case begins; the suite
//     removes its own.
//  2. Nobody else writes, and the leader does not change: every write must get exactly
//     the next revision.
//  3. Nobody else compacts. The suite does, and history below that is not restored.
//
// Create a store with several shards with the split points Splits. Then most stories
// span shards.
package kvtest

import (
	"context"
	"embed"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/miruvor/miruvor/internal/kv"
)

// Prefix begins the keys of nearly all cases.
const Prefix = "kvtest/"

// caseTimeout bounds every request of a case.
const caseTimeout = time.Minute

// Splits returns split points for the store under test, ascending. They lie between the
// keys of the stories. Some ranges there span three shards.
func Splits() [][]byte {
	return [][]byte{
		{0x10},
		key("b"), key("b/2"), key("c"), key("n"),
		key("page/2"), key("r/2"), key("walk/d"),
	}
}

//go:embed testdata/*.txt
var stories embed.FS

// Run runs the suite. It calls open for each case. open may return the same store every
// time.
func Run(t *testing.T, open func(t *testing.T) kv.Store) {
	for _, tc := range storiesAndCases(t) {
		t.Run(tc.name, func(t *testing.T) { tc.run(begin(t, open(t))) })
	}
}

func storiesAndCases(t *testing.T) (all []namedCase) {
	entries, err := stories.ReadDir("testdata")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range entries {
		text, err := stories.ReadFile(path.Join("testdata", entry.Name()))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, namedCase{strings.TrimSuffix(entry.Name(), ".txt"), func(c *testCase) {
			datadriven.RunTestFromString(c.T, string(text), (&story{testCase: c}).command)
		}})
	}
	return append(all, cases...)
}

type namedCase struct {
	name string
	run  func(*testCase)
}

var cases = []namedCase{
	{"odd_keys", oddKeys},
	{"odd_values", oddValues},
	{"long_keys", longKeys},
	{"too_long_keys", tooLongKeys},
	{"large_values", largeValues},
	{"largest_requests", largestRequests},
	{"many_operations", manyOperations},
	{"paging", paging},
	{"serializable", serializableReads},
	{"ended_context", endedContext},
	{"owned_answers", ownedAnswers},
	{"counters", counters},
	{"transfers", transfers},
	{"watch_history", watchHistory},
	{"long_history", longHistory},
	{"many_watches", manyWatches},
	{"removed_watches", removedWatches},
	{"ended_streams", endedStreams},
	{"owned_events", ownedEvents},
	{"lease_ids", leaseIDs},
	{"lease_keys", leaseKeys},
	{"lease_expiry", leaseExpiry},
	{"revoked_under_puts", revokedUnderPuts},
	{"compacted_under_reads", compactedUnderReads},
	{"random_walk", randomWalk},
	{"status", status},
}

// testCase is a running case: a store, and its revision at the start.
type testCase struct {
	*testing.T
	store kv.Store
	ctx   context.Context
	start kv.Revision
}

func begin(t *testing.T, store kv.Store) *testCase {
	ctx, cancel := context.WithTimeout(context.Background(), caseTimeout)
	t.Cleanup(cancel)
	c := &testCase{T: t, store: store, ctx: ctx}
	all := c.mustRange(kv.RangeRequest{})
	if len(all.KVs) > 0 {
		t.Fatalf("the store is not empty, it holds %q", all.KVs[0].Key)
	}
	leases, err := store.Leases(ctx)
	if err != nil || len(leases.IDs) > 0 {
		t.Fatalf("the store has the leases %v, error %v", leases.IDs, err)
	}
	c.start = all.Revision
	t.Cleanup(c.cleanUp)
	return c
}

// cleanUp removes all keys and leases after a case.
func (c *testCase) cleanUp() {
	ctx, cancel := context.WithTimeout(context.Background(), caseTimeout)
	defer cancel()
	c.ctx = ctx
	c.mustTxn(deleteOf(kv.Range{}))
	leases, err := c.store.Leases(ctx)
	if err != nil {
		c.Fatal(err)
	}
	for _, id := range leases.IDs {
		if _, err := c.store.LeaseRevoke(ctx, id); err != nil {
			c.Fatal(err)
		}
	}
}

func (c *testCase) mustRange(req kv.RangeRequest) kv.RangeResponse {
	c.Helper()
	resp, err := c.store.Range(c.ctx, req)
	if err != nil {
		c.Fatalf("range %v: %v", req.Range, err)
	}
	return resp
}

func (c *testCase) mustTxn(req kv.TxnRequest) kv.TxnResponse {
	c.Helper()
	resp, err := c.store.Txn(c.ctx, req)
	if err != nil {
		c.Fatalf("txn %v: %v", describe(&req), err)
	}
	return resp
}

// mustWrite runs a transaction that writes, and checks that it got exactly the next
// revision.
func (c *testCase) mustWrite(req kv.TxnRequest) kv.TxnResponse {
	c.Helper()
	before := c.revision()
	resp := c.mustTxn(req)
	if resp.Revision != before+1 {
		c.Fatalf("a write after %v took %v, not the next", before, resp.Revision)
	}
	return resp
}

func (c *testCase) revision() kv.Revision {
	c.Helper()
	return c.mustRange(kv.RangeRequest{Range: kv.PrefixRange([]byte(Prefix)), Limit: 1}).Revision
}

func putOf(key, value []byte) kv.TxnRequest {
	return kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{Key: key, Value: value}}}}
}

func deleteOf(keys kv.Range) kv.TxnRequest {
	return kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}}
}

func key(suffix string) []byte { return []byte(Prefix + suffix) }
