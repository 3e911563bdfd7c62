package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

const depositBytes = 8 << 10

func longValue(key string) string { return key + strings.Repeat("v", depositBytes) }

// longPairs is pairs with long values, in the shards 1 and 2.
func longPairs(n int) (reqs []worker.Request) {
	for i := range n {
		a, b := fmt.Sprint("a", i), fmt.Sprint("b", i)
		req := puts(a, longValue(a), b, longValue(b))
		req.DirectBytes = wire.LongValueBytes
		reqs = append(reqs, req)
	}
	return reqs
}

func (h *node) expectLongPairs(n int) {
	for i := range n {
		for _, key := range []string{fmt.Sprint("a", i), fmt.Sprint("b", i)} {
			h.expect(key, longValue(key))
		}
	}
}

// A long value goes to the leader of its shard, and from there to two followers. That is so for a
// lone transaction and for a batch.
func TestLongValuesGoOnlyToTheirShards(t *testing.T) {
	for _, count := range []int{1, 20} {
		prove(t, fourShards, func(st *cluster) {
			h, sent := st.coordinator(), 0
			st.Drop = func(l *sim.Message) bool {
				if size := l.SizeHint(); size >= depositBytes && l.From != l.To {
					sent += size
					if q := l.Request; q != nil && q.Deposit == nil && q.Prepare == nil {
						st.Failf("a request to shard %v has %d bytes", q.Shard, size)
					}
				}
				return false
			}
			st.succeedWithin(time.Second, h.askAll(longPairs(count)))
			st.Wait(time.Second)
			if copies := float64(sent) / float64(2*count*depositBytes); copies > 3.2 {
				st.Failf("a value is sent %.1f times", copies)
			}
			h.expectLongPairs(count)
		})
	}
}

// The leader that has the deposits hands over before the Prepare. They are sent to the next.
func TestDepositsAreSentAgain(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		var held []*sim.Message
		st.Drop = func(l *sim.Message) bool {
			if isSequence(l) {
				held = append(held, new(*l))
			}
			return isSequence(l)
		}
		h := st.coordinator()
		ops := h.askAll(longPairs(5))
		if st.Wait(tick); len(held) == 0 {
			st.Failf("no transaction was forwarded")
		}
		st.Drop = nil
		st.transfer(1, st.others(st.leader(1))[0])
		for _, l := range held {
			st.Receive(l)
		}
		st.succeedWithin(time.Second, ops)
		h.expectLongPairs(5)
	})
}

// A compare with the revision of a write of its own batch waits for the next batch. Its values wait
// too, or it would lose its place in the queue.
func TestDepositsOutlastABatchThatLeavesThemOut(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		st.Drop = func(l *sim.Message) bool {
			if r := l.Response; r != nil && r.Text == txn.ErrNoValues.Error() {
				st.Failf("a transaction is returned: %s", r.Text)
			}
			return false
		}
		h, reqs := st.coordinator(), longPairs(8)
		for _, req := range reqs {
			req.Txn.Success = append(req.Txn.Success, puts("a", "hot").Txn.Success...)
			req.Txn.Compares = []kv.Compare{
				{Key: []byte("a"), Target: kv.CompareMod, Relation: kv.Less, Number: 1 << 20},
			}
		}
		st.succeedWithin(time.Second, h.askAll(reqs))
		h.expectLongPairs(8)
	})
}

// A shard has the values with its locks. So its next leader can apply a commit without them.
func TestNextLeaderHasPreparedValues(t *testing.T) {
	prove(t, fourShards, func(st *cluster) {
		h := st.coordinator()
		st.Drop = func(l *sim.Message) bool { return l.Request != nil && l.Request.Resolve != nil }
		st.succeedWithin(time.Second, h.askAll(longPairs(1)))
		st.transfer(1, st.others(st.leader(1))[0])
		st.transfer(2, st.others(st.leader(2))[0])
		st.Drop = nil
		h.expectLongPairs(1)
	})
}
