package archive

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// cutNode is one of two nodes with one store. Node 1 leads, unless it is cut off.
type cutNode struct {
	*kvfake.Store
	sound
	id    kv.NodeID
	nodes *[2]*Scheduler
	cut   *atomic.Bool
	// cutAt counts the ranges until node 1 is cut off.
	cutAt atomic.Int32
}

func (n *cutNode) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if n.cutAt.Add(-1) == 0 {
		n.cut.Store(true)
	}
	if n.id == 1 && n.cut.Load() {
		return kv.RangeResponse{}, kv.ErrNoLeader
	}
	return n.Store.Range(ctx, req)
}

func (n *cutNode) Statuses(context.Context) ([]kv.StatusAnswer, error) {
	own, other := n.id, 3-n.id
	if n.cut.Load() {
		a := answer(own, own == 2, n.nodes[own-1].Status())
		a.Status.Ready = own == 2
		return []kv.StatusAnswer{a, {Node: other, Err: kv.ErrTimeout}}, nil
	}
	return []kv.StatusAnswer{
		answer(own, own == 1, n.nodes[own-1].Status()),
		answer(other, other == 1, n.nodes[other-1].Status()),
	}, nil
}

// A node is cut off for two minutes amid its backup, and another one makes it instead. When the
// first one goes on, the newest backup and every revision before it must still be restored.
func TestOvertakenBackup(t *testing.T) {
	for name, cutAt := range map[string]int32{"before its revision": 1, "after its revision": 2} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			overtakeBackup(t, dir, cutAt)
			past, err := FindPast(t.Context(), dir)
			if err != nil {
				t.Fatal(err)
			}
			for at := past.files[0].Revision; at <= past.files[len(past.files)-1].Revision; at++ {
				if sum, err := past.Write(t.Context(), io.Discard, at, dir); err != nil ||
					sum.Keys != int64(at-1) {
					t.Errorf("as of %v: %d keys, %v", at, sum.Keys, err)
				}
			}
		})
	}
}

func overtakeBackup(t *testing.T, dir string, cutAt int32) {
	synctest.Test(t, func(t *testing.T) {
		store, cut, schedulers := kvfake.New(), new(atomic.Bool), new([2]*Scheduler)
		first := &cutNode{Store: store, id: 1, nodes: schedulers, cut: cut}
		plan := Plan{To: &folder{dir, syncFolder}, Every: time.Hour, History: true}
		for i, n := range []*cutNode{first, {Store: store, id: 2, nodes: schedulers, cut: cut}} {
			schedulers[i] = NewScheduler(plan, n, slog.New(slog.DiscardHandler))
		}
		written := 0
		write := func() {
			for range 3 {
				written++
				key := fmt.Appendf(nil, "k%d", written)
				if _, err := kv.Put(t.Context(), store, kv.PutRequest{Key: key}); err != nil {
					t.Fatal(err)
				}
			}
		}
		write()
		go schedulers[0].Run(t.Context())
		time.Sleep(15 * time.Second)
		go schedulers[1].Run(t.Context())
		time.Sleep(30 * time.Minute)
		write()
		for first.cutAt.Store(cutAt); !cut.Load(); {
			time.Sleep(time.Second)
		}
		write()
		time.Sleep(2 * time.Minute)
		write()
		cut.Store(false)
		time.Sleep(10 * time.Minute)
		for i, s := range schedulers {
			if st := s.Status(); s.Failures() > 0 || st.Running || st.Late {
				t.Errorf("node %d: %d failures, %+v", i+1, s.Failures(), st)
			}
		}
	})
}
