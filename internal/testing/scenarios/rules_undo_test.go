package scenarios

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/timeline"
)

// inspected lets package inspect call node 3. before runs ahead of each request, and may fail it.
type inspected struct {
	kv.Store
	kv.RecordStore
	mu     sync.Mutex
	st     *cluster
	before func(*worker.Request) error
}

func (st *cluster) inspector(before func(*worker.Request) error) *inspect.Inspector {
	n := &inspected{st: st, before: before}
	return &inspect.Inspector{Cluster: n, Store: n, Limits: kv.DefaultLimits}
}

func (n *inspected) do(req worker.Request) *worker.Reply {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.before(&req)
	if err == nil {
		r := n.st.await(n.st.node(3).ask(req))
		if err = r.Err; err == nil {
			return r
		}
	}
	return &worker.Reply{Err: err, Txn: &kv.TxnResponse{}, Range: &kv.RangeResponse{}}
}

func (n *inspected) Range(_ context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	r := n.do(worker.Request{Range: &req})
	return *r.Range, r.Err
}

func (n *inspected) Txn(_ context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	r := n.do(worker.Request{Txn: &req})
	return *r.Txn, r.Err
}

func (n *inspected) ListVersions(
	_ context.Context, q wire.ListVersions,
) (*wire.VersionPage, error) {
	r := n.do(worker.Request{Versions: &q})
	return r.Versions, r.Err
}

func (*inspected) ReplaceRecord(context.Context, kv.RecordName, uint64, []byte) (uint64, error) {
	return 0, kv.ErrTimeout
}

func (*inspected) Record(_ context.Context, name kv.RecordName, _ uint64) (kv.Record, error) {
	if name == kv.RecordUndos {
		return kv.Record{}, nil
	}
	return kv.Record{Data: timeline.Line{{Revision: kv.RevisionMax, To: 1}}.Encode()}, nil
}

// isWrite is false for the checks of an undo, which have no writes in the branch that is taken.
func isWrite(req *worker.Request) bool {
	return req.Txn != nil && !mvcc.ReadOnly(req.Txn) && len(req.Txn.Success) > 0
}

func deletesAll() worker.Request {
	return worker.Request{Txn: &kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{}}}}}
}

// putAndClear writes 300 keys on both sides of "m", two in a revision, and deletes all at once.
func (st *cluster) putAndClear() kv.Revision {
	st.Wait(2 * time.Second) // the nodes tell each other what they can do
	for i := range 150 {
		a, z := fmt.Sprintf("a/%03d", i), fmt.Sprintf("z/%03d", i)
		st.node(1).write(puts(a, a, z, z))
	}
	return st.node(1).write(deletesAll())
}

func smallPages(b *replica.Bounds) { b.PartKeysMax, b.ClearedKeysMax = 51, 8 }

// A key is put and deleted after an undo has planned to restore it, in flight or applied.
func TestUndoKeepsLaterDeletion(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for _, race := range []string{"none", "applied", "in flight"} {
			h, writes := st.node(3), 0
			h.write(puts("a", "old", "z", "old"))
			req := inspect.UndoRequest{Revision: h.write(deletesAll())}
			r, err := st.inspector(func(req *worker.Request) error {
				if !isWrite(req) {
					return nil
				}
				if writes++; writes == 1 && race != "none" {
					h.put("z", "new")
					if deleting := h.ask(deletes("z")); race == "applied" {
						st.await(deleting)
					}
				}
				return nil
			}).Undo(t.Context(), req, new(inspect.Progress))
			st.must(err)
			got := fmt.Sprint(h.get("a"), h.get("z"), r.Counts[kvjson.UndoWrittenLater])
			if race == "none" && (got != "oldold0" || writes != 1) ||
				race != "none" && got != "old1" {
				st.Failf("race %s: %s after %d writes", race, got, writes)
			}
		}
	})
}

// An undo begins while the range is still being cleared, and ends with all nodes killed.
func TestUndoResumes(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}, bounds: smallPages}, func(st *cluster) {
		req, writes := inspect.UndoRequest{Revision: st.putAndClear()}, 0
		in := st.inspector(func(req *worker.Request) error {
			if isWrite(req) && len(req.Txn.Success) == 128 {
				if writes++; writes == 2 {
					return context.Canceled // an undo would wait for an error that passes
				}
			}
			return nil
		})
		_, err := in.Undo(t.Context(), req, new(inspect.Progress))
		if !errors.Is(err, context.Canceled) {
			st.Failf("the first undo: %v", err)
		}
		st.restartWithout(st.node(1))
		r, err := in.Undo(t.Context(), req, new(inspect.Progress))
		st.must(err)
		pairs := st.await(st.node(3).ask(gets())).Range.KVs
		if r.Counts[kvjson.UndoCreate] != 128 || r.Counts[kvjson.UndoAlready] != 172 ||
			len(pairs) != 300 {
			st.Failf("%v makes %d keys", r.Counts, len(pairs))
		}
		for _, p := range pairs {
			if string(p.Key) != string(p.Value) || p.Version != 1 {
				st.Failf("restored %v", p)
			}
		}
	})
}

// A span is listed in small pages while the undo writes. Each key has two versions in it. One is
// put and deleted after the span, and another after it was listed.
func TestUndoOfSpanKeepsLaterWrites(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}, bounds: smallPages}, func(st *cluster) {
		h, first := st.node(3), st.putAndClear()
		for i := range 150 {
			h.write(puts(fmt.Sprintf("a/%03d", i), "wrong", fmt.Sprintf("z/%03d", i), "wrong"))
		}
		req := inspect.UndoRequest{Revision: first, Last: h.write(deletesAll())}
		h.put("a/007", "later")
		h.write(deletes("a/007"))
		in := st.inspector(func(req *worker.Request) error {
			if isWrite(req) && string(req.Txn.Success[0].Put.Key) == "a/000" {
				h.put("a/001", "later")
			}
			return nil
		})
		in.Limits.OpsMax = 4 // so that rounds end between pages
		r, err := in.Undo(t.Context(), req, new(inspect.Progress))
		st.must(err)
		pairs := st.await(h.ask(gets())).Range.KVs
		if r.Counts[kvjson.UndoCreate] != 298 || r.Counts[kvjson.UndoWrittenLater] != 2 ||
			r.Counts[kvjson.UndoAlready] != 0 || len(pairs) != 299 {
			st.Failf("%v makes %d keys", r.Counts, len(pairs))
		}
		for _, p := range pairs {
			if (string(p.Key) == "a/001") == (string(p.Key) == string(p.Value)) {
				st.Failf("restored %v", p)
			}
		}
	})
}

// Each version is listed once, although the shard splits and merges between two pages.
func TestVersionsAmidSplitAndMerge(t *testing.T) {
	prove(t, setting{bounds: smallPages}, func(st *cluster) {
		cleared, changes := st.putAndClear(), 0
		in := st.inspector(func(*worker.Request) error {
			st.Wait(10 * time.Millisecond)
			return nil
		})
		for rounds := 0; changes < 2 || !st.mergedAll(); rounds++ {
			switch m := st.node(1).Map(); {
			case rounds > 100:
				st.Failf("change %d does not end", changes)
			case changes == 0:
				st.must(st.change(m.PlanSplit([]byte("m"))))
				changes++
			case changes == 1 && rounds > 3:
				st.merge("m")
				changes++
			}
			h, err := in.History(t.Context(), inspect.HistoryRequest{Limit: 140},
				new(inspect.Progress))
			st.must(err)
			for i, c := range h.Changes[1:] {
				if c.Revision != cleared-1-kv.Revision(i) || c.Puts != 2 {
					st.Failf("change %d is %+v", i, c)
				}
			}
			req := inspect.UsageRequest{Separator: []byte("/")}
			u, err := in.Usage(t.Context(), req, new(inspect.Progress))
			st.must(err)
			if h.Changes[0].Deletes != 300 || h.Next != cleared-140 ||
				u.Total.HistoryBytes != 300*15 {
				st.Failf("%+v, next %v, %+v", h.Changes[0], h.Next, u.Total)
			}
		}
	})
}
