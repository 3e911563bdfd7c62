package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// fill admits requests until the limiter is full, and returns a function that releases
// them.
func fill(r *admission.RequestLimiter) (empty func()) {
	n := 0
	for r.Admit(0) {
		n++
	}
	return func() {
		for range n {
			r.Release(0, false)
		}
	}
}

// Keys of the first and of the last shard.
var lowKey, highKey = []byte("\x00low"), []byte("\xffhigh")

// requests returns some requests to a node, by name.
func requests(t *testing.T, n *Node) map[string]func() error {
	t.Helper()
	lease, err := n.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 60})
	if err != nil {
		t.Fatal(err)
	}
	write := func(key []byte) func() error {
		return func() error {
			_, err := kv.Put(t.Context(), n, kv.PutRequest{Key: key})
			return err
		}
	}
	read := func(key []byte) func() error {
		return func() error {
			_, err := n.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange(key)})
			return err
		}
	}
	return map[string]func() error{
		"write low": write(lowKey), "write high": write(highKey),
		"read low": read(lowKey), "read high": read(highKey),
		"revision": func() error {
			empty := kv.Range{Start: lowKey, End: lowKey}
			_, err := n.Range(t.Context(), kv.RangeRequest{Range: empty})
			return err
		},
		"grant": func() error {
			_, err := n.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 60})
			return err
		},
		"keep alive": func() error {
			_, err := n.LeaseKeepAlive(t.Context(), lease.ID)
			return err
		},
		"compact": func() error {
			_, err := n.Compact(t.Context(), kv.RevisionMax)
			if errors.Is(err, kv.ErrFutureRevision) {
				return nil // the shard has answered it
			}
			return err
		},
	}
}

// TestShardLimiters: a shard that is overloaded or stalled refuses further reads or
// writes at once, and requests to other shards continue.
func TestShardLimiters(t *testing.T) {
	c := newTestCluster(t, 1, 2, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	low := n.limiters.all()[n.shards.Map().Locate(lowKey).ID]
	if low == n.limiters.all()[n.shards.Map().Locate(highKey).ID] {
		t.Fatal("one shard")
	}
	calls := requests(t, n)
	for _, test := range []struct {
		full    *admission.RequestLimiter
		refused string
	}{
		{low.writes, "write low"},
		{low.reads, "read low"},
		{n.limiters.all()[kv.SystemShard].writes, "grant"},
		{n.limiters.all()[kv.SystemShard].reads, "revision"},
	} {
		empty := fill(test.full)
		for name, do := range calls {
			err := do()
			if name != test.refused && err != nil {
				t.Errorf("full of %s: %s: %v", test.refused, name, err)
			}
			if name == test.refused && !(errors.Is(err, kv.ErrTooManyRequests) &&
				strings.Contains(err.Error(), "to shard")) {
				t.Errorf("full: %s: %v", name, err)
			}
		}
		empty()
		for name, do := range calls {
			if err := do(); err != nil {
				t.Errorf("no more full of %s: %s: %v", test.refused, name, err)
			}
		}
	}
	for shard, e := range n.limiters.all() {
		reads, _ := e.reads.Live()
		if writes, _ := e.writes.Live(); reads != 0 || writes != 0 {
			t.Errorf("shard %v: %d reads and %d writes are left", shard, reads, writes)
		}
	}
}

// TestLimitersFollowTheMap: when the map changes, a shard keeps its limiter with the
// requests in progress, and a new shard gets one.
func TestLimitersFollowTheMap(t *testing.T) {
	limiters := newShardLimiters(time.Second, 0)
	mapOf := func(version uint64, shards int) *placement.Map {
		m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: shards, Replicas: 1}.Build()
		if err != nil {
			t.Fatal(err)
		}
		m.System.Epoch = version
		return &m
	}
	shards := placement.NewSource(mapOf(1, 2))
	shards.Subscribe(limiters.mapChanged)
	before := maps.Clone(limiters.all())
	shards.Offer(mapOf(2, 3))
	after := limiters.all()
	if len(before) != 3 || len(after) != 4 || after[3] == nil {
		t.Errorf("%d limiters, then %d", len(before), len(after))
	}
	for shard, l := range before {
		if after[shard] != l {
			t.Errorf("shard %v has another limiter", shard)
		}
	}
}

// TestNodeLimiter: all shards together admit no more requests or bytes than the node
// has memory for, although each single shard would. Requests that must work under any
// load are still admitted.
func TestNodeLimiter(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 64, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	limiters := newShardLimiters(time.Second, 512<<20)
	limiters.mapChanged(&m)
	renewal := worker.Request{Lease: &wire.Lease{Op: wire.LeaseKeepAlive}}
	for _, test := range []struct{ valueBytes, most int }{
		{0, nodeRequestsMax}, {1 << 20, 64},
	} {
		put := worker.Request{Txn: &kv.TxnRequest{}}
		var admitted []limiterSlot
		admit := func(shard kv.ShardID, req *worker.Request) error {
			slot := limiters.slot(shard, req, &kv.Shape{Bytes: test.valueBytes})
			err := slot.admit(shard, false)
			if err == nil {
				admitted = append(admitted, slot)
			}
			return err
		}
		for err = error(nil); err == nil; {
			err = admit(kv.ShardID(1+len(admitted)%64), &put)
		}
		if len(admitted) != test.most || !errors.Is(err, kv.ErrTooManyRequests) ||
			!strings.Contains(err.Error(), "on this node") {
			t.Errorf("%d with %d bytes are let in: %v", len(admitted), test.valueBytes, err)
		}
		if err := admit(kv.SystemShard, &renewal); err != nil {
			t.Errorf("a renewal: %v", err)
		}
		for i := range admitted {
			admitted[i].release(&worker.Reply{}, nil)
		}
		requests, bytes := limiters.node.requests.Load(), limiters.node.writeBytes.Load()
		if requests != 0 || bytes != 0 {
			t.Errorf("%d requests with %d bytes are left", requests, bytes)
		}
	}
}

// TestGoesOn: the next part of an admitted request is admitted, and counted.
func TestGoesOn(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	room := n.limiters.all()[n.shards.Map().Locate(nil).ID].reads
	empty := fill(room)
	full, _ := room.Live()
	all := kv.RangeRequest{Range: kv.Range{}}
	if _, err := n.Range(t.Context(), all); !errors.Is(err, kv.ErrTooManyRequests) {
		t.Errorf("a range that begins: %v", err)
	}
	if _, err := n.Range(kv.WithContinuation(t.Context()), all); err != nil {
		t.Errorf("one that goes on: %v", err)
	}
	if calls, _ := room.Live(); calls != full {
		t.Errorf("%d are under way, want %d", calls, full)
	}
	empty()
}

// TestWhatIsDone: only completed requests show a shard's capacity.
func TestWhatIsDone(t *testing.T) {
	for err, want := range map[error]bool{
		kv.ErrCompacted: true, kv.ErrLeaseNotFound: true, kv.ErrConflict: true,
		fmt.Errorf("%w: why", kv.ErrTimeout): false, kv.ErrUncertain: false,
		kv.ErrNoLeader: false, kv.ErrTooManyRequests: false, kv.ErrNotReady: false,
	} {
		if isDone(err) != want {
			t.Errorf("%v: %t", err, !want)
		}
	}
}

// TestLargeReads: a read counts with the size of earlier ones, at first with a small
// one, so that as many are admitted as fit into memory. Reads of a key don't count like
// reads of a range, and the estimate soon follows when responses shrink.
func TestLargeReads(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	e := n.limiters.all()[n.shards.Map().Locate(nil).ID]
	large := make([]byte, 1<<20)
	for _, key := range []string{"large", "largest"} {
		put := kv.PutRequest{Key: []byte(key), Value: large}
		if _, err := kv.Put(t.Context(), n, put); err != nil {
			t.Fatal(err)
		}
	}
	c.put(0, "small", "v")
	read := func(r kv.Range, times int) {
		t.Helper()
		for range times {
			if _, err := n.Range(t.Context(), kv.RangeRequest{Range: r}); err != nil {
				t.Fatal(err)
			}
		}
		if calls, bytes := e.reads.Live(); calls != 0 || bytes != 0 {
			t.Errorf("%d with %d bytes are left", calls, bytes)
		}
	}
	const little = 200 // bytes besides the values
	expect := func(what string, key, span int) {
		t.Helper()
		if got := e.keys.get(); got < key || got > key+little {
			t.Errorf("%s: a read of a key counts %d, want %d", what, got, key)
		}
		if got := e.ranges.get(); got < span || got > span+little {
			t.Errorf("%s: one of a range counts %d, want %d", what, got, span)
		}
	}
	read(kv.PointRange([]byte("small")), 10)
	expect("small ones", 0, rangeBytesAtFirst)
	read(kv.PrefixRange([]byte("large")), 100)
	expect("large ranges", 0, 2<<20)
	read(kv.PointRange([]byte("large")), 100)
	expect("large keys", 1<<20, 2<<20)
	read(kv.PrefixRange([]byte("s")), 100)
	read(kv.PointRange([]byte("small")), 100)
	expect("small ones again", 0, 0)
}

// handedOn returns the number of writes that the thread has.
func handedOn(t *thread) (writes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, w := range t.waiting {
		if w.mayWrite { // a node that starts also asks for the map
			writes++
		}
	}
	return writes
}

// TestGoneCallers: a request whose caller has given up counts until the worker has
// finished it, so that no more are admitted than may be in progress.
func TestGoneCallers(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	hold := func(held bool) {
		n.threads.get()[0].call(t.Context(), func(_ wire.Instant, w *worker.Worker) {
			w.Replicas().PauseWrites(held)
		})
	}
	room := n.limiters.all()[n.shards.Map().Locate([]byte("a")).ID].writes
	hold(true)
	for i := range 3 {
		ctx, leave := context.WithCancel(t.Context())
		put := make(chan error)
		go func() {
			_, err := kv.Put(ctx, n, kv.PutRequest{Key: []byte("a"), Value: make([]byte, 1000)})
			put <- err
		}()
		c.await("the put to wait", func() error {
			calls, _ := room.Live()
			if has := handedOn(n.threads.get()[0]); calls != int64(i+1) || has != i+1 {
				return fmt.Errorf("%d are under way, %d handed on", calls, has)
			}
			return nil
		})
		leave()
		if err := <-put; !errors.Is(err, kv.ErrUncertain) {
			t.Errorf("put %d, given up: %v", i, err)
		}
	}
	if calls, bytes := room.Live(); calls != 3 || bytes < 3000 {
		t.Errorf("%d with %d bytes are under way", calls, bytes)
	}
	hold(false)
	c.await("the puts", func() error {
		if calls, bytes := room.Live(); calls != 0 || bytes != 0 {
			return fmt.Errorf("%d with %d bytes are under way", calls, bytes)
		}
		return nil
	})
}

// While the answers to others take all room, a get is answered. A range is refused, unless its
// port lets it wait.
func TestRangeWaitsForRoom(t *testing.T) {
	c := newTestCluster(t, 1, 1, DurabilityMemory)
	c.awaitReady(0)
	n := c.nodes[0]
	room, taken := n.limiters.all()[n.shards.Map().Locate(nil).ID].reads, 1<<30
	c.put(0, "a", "v")
	room.Charge(taken)
	get := kv.RangeRequest{Range: kv.PointRange([]byte("a"))}
	for range 2 { // the second has an estimate
		if _, err := n.Range(t.Context(), get); err != nil {
			t.Errorf("a get: %v", err)
		}
	}
	if _, err := n.Range(t.Context(), kv.RangeRequest{}); !errors.Is(err, kv.ErrTooManyRequests) {
		t.Errorf("a range: %v", err)
	}
	waits := admission.ForList(t.Context())
	go func() {
		for !room.Bytes.IsWaitedFor() && waits.Err() == nil {
			runtime.Gosched()
		}
		room.Charge(-taken)
	}()
	if _, err := n.Range(waits, kv.RangeRequest{}); err != nil {
		t.Errorf("a range that can wait: %v", err)
	}
	if calls, bytes := room.Live(); calls != 0 || bytes != 0 {
		t.Errorf("%d with %d bytes are left", calls, bytes)
	}
}

// Short ranges don't make lists look short, and are not refused for their bytes. A list that its
// leader has refused counts as a long one.
func TestEstimatesOfRanges(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	l := newShardLimiters(time.Second, 0)
	l.mapChanged(&m)
	list := &worker.Request{Range: &kv.RangeRequest{}}
	short := &worker.Request{Range: &kv.RangeRequest{Limit: 1}}
	answer := func(req *worker.Request) {
		t.Helper()
		for range 100 {
			slot := l.slot(1, req, nil)
			if err := slot.admitOrWait(t.Context(), 1, req, time.Second); err != nil {
				t.Fatal(err)
			}
			slot.release(&worker.Reply{Range: &kv.RangeResponse{}}, nil)
		}
	}
	room := l.all()[1].reads
	room.Charge(1 << 30)
	answer(short)
	room.Charge(-1 << 30)
	if got := l.slot(1, list, nil).bytes; got != rangeBytesAtFirst {
		t.Errorf("after short ranges a list counts with %d bytes", got)
	}

	answer(list)
	waits := admission.ForList(t.Context())
	slot := l.slot(1, list, nil)
	if slot.mayRetry(t.Context(), list) {
		t.Error("a list that can't wait is tried again")
	}
	if !slot.mayRetry(waits, list) || slot.admitOrWait(waits, 1, list, time.Second) != nil ||
		slot.bytes != waitingBytesAtFirst {
		t.Errorf("a refused list is not tried again, or with %d bytes", slot.bytes)
	}
}
