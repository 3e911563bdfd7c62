package meter

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

const ms = time.Millisecond

// testNode is one of two nodes with a meter. A third is down. The disk of the second is slow.
type testNode struct {
	*Meter
	id       kv.NodeID
	all      *[2]testNode
	topics   map[string]func([]byte) []byte
	revision kv.Highest
	log      bytes.Buffer
}

func newNodes(t testing.TB) (n1, n2 *testNode) {
	all := new([2]testNode)
	for i := range all {
		n := &all[i]
		n.id, n.all, n.topics = kv.NodeID(i+1), all, map[string]func([]byte) []byte{}
		n.Meter = New(n, Options{
			SlowRequest: 100 * ms, SlowResponse: 300 * ms,
			Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		})
		t.Cleanup(n.Close)
	}
	return &all[0], &all[1]
}

func (n *testNode) Answer(topic string, f func([]byte) []byte) { n.topics[topic] = f }
func (n *testNode) NodeName(id kv.NodeID) string               { return cmp.Or(id, n.id).String() }
func (n *testNode) KnownRevision() kv.Revision                 { return n.revision.Get() }

func (n *testNode) TakeSyncs() (mean, longest time.Duration) {
	return map[kv.NodeID]time.Duration{1: ms, 2: 20 * ms}[n.id], 30 * ms
}

func (n *testNode) AskAll(_ context.Context, topic string, query []byte) []Answer {
	return []Answer{
		{Node: 1, Name: "n1", Data: n.all[0].topics[topic](query)},
		{Node: 2, Name: "n2", Data: n.all[1].topics[topic](query)},
		{Node: 3, Name: "n3", Err: errors.New("down")},
	}
}

// put measures a put that waits for the log of node 2.
func (n *testNode) put(ctx context.Context, by Caller, key string, sync time.Duration) {
	ctx, call := n.BeginCall(ctx, "Txn")
	if sync > 0 {
		<-time.After(sync)
		var timing stopwatch.Timing
		timing.Add(stopwatch.Wait{Node: 2, Shard: 1, Stage: wire.StageLogSync}, sync)
		From(ctx).AddTiming(&timing)
	}
	put := &kv.PutRequest{Key: []byte(key), Value: []byte("secret")}
	req := &kv.TxnRequest{Success: []kv.Op{{Put: put}}}
	call.End(by, new(OfTxn(req, &kv.TxnResponse{Succeeded: true}, nil)), nil)
}

var ann, bob = Caller{"ann", "10.0.0.1:5", Tenant{}}, Caller{"bob", "10.0.0.2:5", Tenant{}}

func TestSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := newNodes(t)
		n1.put(t.Context(), ann, "quick", 99*ms)
		n1.put(t.Context(), ann, "a\x1b\xff", 700*ms)
		request := n2.Begin(t.Context(), "PUT")
		time.Sleep(5 * ms)
		n2.put(request, bob, "unread", 10*ms)
		time.Sleep(400 * ms)
		request.End()

		report := n1.Slow(t.Context(), Viewer{}, SlowQuery{})
		got := report.Findings
		for _, r := range report.Requests {
			got = append(got, fmt.Sprintf("%s %s: %v, %v+%v+%v", r.User, r.KeysText(), r.Cause,
				r.Stages["admission"], r.Stages["log_sync"], r.Stages["sending"]))
		}
		if !report.Partial || !slices.Equal(got, []string{
			"the disk of n2 is slow: a log sync takes 20 ms, and up to 30 ms",
			"the main cause is log sync on n2, in 1 of 2 requests",
			`bob "unread": sending from n2, 5+10+400`,
			`ann "a\x1b\xff": log sync on n2, 0+700+0`,
		}) {
			t.Errorf("partial: %v, %q", report.Partial, got)
		}
		log := n1.log.String()
		if !strings.Contains(log, "log_sync=700ms") || strings.Contains(log, "secret") {
			t.Error(log)
		}
		if r := n1.Slow(t.Context(), Viewer{}, SlowQuery{Since: ms}); len(r.Requests) != 1 {
			t.Errorf("%d requests in the last millisecond", len(r.Requests))
		}
	})
}

// TestViewer: users see neither the requests of others, nor keys that they have lost.
func TestViewer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := newNodes(t)
		n2.put(t.Context(), ann, "app/own/1", time.Second)
		n2.put(t.Context(), ann, "lost/1", time.Second)
		n2.put(t.Context(), bob, "app/bob/1", time.Second)
		v := Viewer{User: "ann", Keys: kv.RangeSet{kv.PrefixRange([]byte("app/"))}}
		for _, report := range []any{
			n1.Slow(t.Context(), v, SlowQuery{}), n1.Top(t.Context(), v, TopQuery{}),
		} {
			has := func(text string) bool { return bytes.Contains(encode(report), []byte(text)) }
			if !has("app/own/") || has("lost") || has("bob") || has("10.0.0.2") {
				t.Errorf("%s", encode(report))
			}
		}
	})
}

// TestHogAmongMany: a hog with a twentieth of the requests is counted exactly, in bounded tables,
// although no two requests have the same folder.
func TestHogAmongMany(t *testing.T) { testHogAmong(t, 40_000) }

func TestHogAmongAMillion(t *testing.T) {
	suite.SkipUnlessLong(t)
	testHogAmong(t, 1_000_000)
}

func testHogAmong(t *testing.T, callers int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := newNodes(t)
		for i := range callers {
			name := fmt.Sprint(i)
			n1.put(t.Context(), Caller{name, name + ":1", Tenant{}}, name+"/key", 0)
			if i%20 == 0 {
				n1.put(t.Context(), bob, "app/hog/"+name+"/key", 0)
				n2.put(t.Context(), bob, "app/hog/"+name+"/key", 0)
			}
		}
		n1.mu.Lock()
		for _, rows := range n1.current.tables {
			if len(rows) > rowsMax || len(n1.current.flows) > flowsMax {
				t.Errorf("%d rows, %d flows", len(rows), len(n1.current.flows))
			}
		}
		n1.mu.Unlock()
		time.Sleep(5 * time.Second)
		top := n2.Top(t.Context(), Viewer{}, TopQuery{})
		hog := float64(callers / 10 / 5)
		if r := top.Callers[0]; r.User != "bob" || r.Name != "app/hog/" || r.Writes != hog {
			t.Errorf("the first caller is %+v", r)
		}
		for name, rows := range map[string][]Row{
			"bob": top.Users, "10.0.0.2": top.Addresses, "app/hog/": top.Prefixes,
		} {
			if rows[0].Name != name || rows[0].Writes != hog || top.Total.Writes != 11*hog {
				t.Errorf("%+v of %v, want %s with %v", rows[0], top.Total.Writes, name, hog)
			}
		}
		time.Sleep(WindowDefault)
		if top := n2.Top(t.Context(), Viewer{}, TopQuery{}); top.Total.Requests != 0 {
			t.Errorf("after the window: %+v", top.Total)
		}
	})
}

// TestCallers: a prefix has a row for each user and host, over all nodes and connections.
func TestCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n1, n2 := newNodes(t)
		n1.put(t.Context(), ann, "app/a/1", 0)
		n2.put(t.Context(), Caller{"ann", "10.0.0.1:6", Tenant{}}, "app/a/2", 0)
		n1.put(t.Context(), Caller{"ann", bob.Address, Tenant{}}, "app/a/3", 0)
		n1.put(t.Context(), bob, "app/4", 0)
		var got []string
		for _, r := range n1.Top(t.Context(), Viewer{}, TopQuery{}).Callers {
			got = append(got, fmt.Sprintf("%s@%s %s %v", r.User, r.Address, r.Name, r.Writes))
		}
		want := []string{"ann@10.0.0.1 app/a/ 2", "ann@10.0.0.2 app/a/ 1", "bob@10.0.0.2 app/ 1"}
		if !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestWatchLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(_ any, err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		n, _ := newNodes(t)
		want := func(watches, lag int64) {
			t.Helper()
			synctest.Wait()
			got := n.Top(t.Context(), Viewer{}, TopQuery{}).Total
			if got.Watches != watches || got.WatchLag != lag || n.Totals().Watches != watches {
				t.Errorf("%+v, want %d watches with a lag of %d", got, watches, lag)
			}
		}
		store := kvfake.New()
		ctx, cancel := context.WithCancel(t.Context())
		inner, err := store.Watch(ctx)
		must(inner, err)
		stream := n.Watches(ctx, inner, func() Caller { return ann })
		must(stream.Add(kv.WatchRequest{Range: kv.PrefixRange([]byte("a"))}))
		must(kv.Put(ctx, store, kv.PutRequest{Key: []byte("a")}))
		resp, err := stream.Next(ctx)
		must(resp, err)
		n.revision.Raise(resp.Revision + 50)
		want(1, 50) // the client has not come back
		go func() { _, _ = stream.Next(ctx) }()
		want(1, 0) // the other revisions were not for it
		cancel()
		want(0, 0)
	})
}

func TestPrefix(t *testing.T) {
	for want, keys := range map[string]kv.Range{
		"/registry/pods/dev/": kv.PointRange([]byte("/registry/pods/dev/a/b")),
		"user:":               kv.PointRange([]byte("user:17")),
		"job-":                kv.PointRange([]byte("job-17")),
		"ü/":                  kv.PointRange([]byte("ü/\xff/x")),
		"app/":                kv.PrefixRange([]byte("app/")),
		"page/":               {Start: []byte("page/2/x"), End: []byte("page0")},
		"":                    {Start: []byte("a/b")},
	} {
		if got := KeysOf(keys).prefix(); string(got) != want {
			t.Errorf("%v has the prefix %q, want %q", keys, got, want)
		}
	}
}

func BenchmarkRequest(b *testing.B) {
	n, _ := newNodes(b)
	b.ReportAllocs()
	for b.Loop() {
		request := n.Begin(b.Context(), "Put")
		n.put(request, ann, "/registry/pods/dev/a", 0)
		request.End()
	}
}
