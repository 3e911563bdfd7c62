package scenarios

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

var reshapings = flag.Uint64("reshapings", 0, "seeds of TestChangesCauseNoPause, if not the usual")

// pauseMax is how long a client may wait while shards are split, merged and moved.
const pauseMax = 100 * time.Millisecond

// No request fails, and none waits for a timeout, while shards are split, merged and moved at
// random. Messages take up to a millisecond, flushes up to twenty, and all else no time.
func TestChangesCauseNoPause(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range cmp.Or(*reshapings, suite.Size[uint64](1, 8)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			prove(t, setting{nodes: 5}, func(st *cluster) {
				l := newLoad(st, seed)
				for range 8 {
					l.reshape()
				}
			})
		})
	}
}

// When a leader dies, all shards take writes again within two seconds.
func TestWritesResumeAfterLeaderDies(t *testing.T) {
	prove(t, setting{splitAt: []string{"b", "c"}}, func(st *cluster) {
		for i := range 12 {
			victim := st.leader(kv.ShardID(i % 4))
			client := st.others(victim)[i/4%2]
			began := client.Now()
			victim.Kill()
			for shard := range kv.ShardID(4) {
				st.Until("a leader", time.Minute, func() bool { return st.leaderOf(shard) != nil })
			}
			for _, key := range []string{"a", "b", "c"} {
				client.put(key, fmt.Sprint(i))
			}
			if took := time.Duration(client.Now() - began); took > 2*time.Second {
				st.Failf("writes resumed %v after death %d", took, i)
			}
			victim.Start()
			st.awaitPreferred()
		}
	})
}

// load has clients on all nodes, which fail the test if they wait for longer than pauseMax.
type load struct {
	*cluster
	rng *rand.Rand
	// rarity divides the load, which has about 500 requests a second.
	rarity int
	// step names the change that is under way.
	step     string
	waiting  []timedOp
	watchers []*watcher
	// unheard are the writes that some watcher has not had.
	unheard []timedOp
	// leases are to be revoked, and floor is that of the last compaction.
	leases []kv.LeaseID
	floor  kv.Revision
}

type timedOp struct {
	*op
	what  string
	asked time.Duration
}

const loadLease kv.LeaseID = 7

func newLoad(st *cluster, seed uint64) *load {
	l := &load{cluster: st, rng: rand.New(rand.NewPCG(seed, 0))}
	l.rarity = []int{1, 1, 8, 80}[seed%4]
	st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
	st.grant(loadLease, 3600)
	for _, h := range st.nodes {
		h.SlowFlush(time.Duration(1+l.rng.IntN(20)) * time.Millisecond)
		l.watchers = append(l.watchers, h.watch(everything, 0))
	}
	delays := l.rng.Perm(len(st.nodes) * len(st.nodes))
	st.Delay = func(from, to kv.NodeID) time.Duration {
		link := int(from-1)*len(st.nodes) + int(to-1)
		return time.Duration(1+delays[link]%4) * time.Millisecond / 4
	}
	return l
}

func (l *load) anyNode() *node { return l.nodes[l.rng.IntN(len(l.nodes))] }

func (l *load) anyKey() string { return fmt.Sprintf("%03d", l.rng.IntN(1000)) }

func (l *load) anyRequest() (kind string, req worker.Request) {
	switch key := l.anyKey(); l.rng.IntN(8) {
	case 0:
		return "put of " + key, puts(key, "v")
	case 1:
		return "leased put of " + key, putsLeased(key, loadLease)
	case 2:
		return "transaction of " + key, puts(key, "v", l.anyKey()+"+", "v")
	case 3:
		return "reading transaction of " + key, worker.Request{Txn: &kv.TxnRequest{
			Success: []kv.Op{{Range: gets(key).Range}, {Range: gets(l.anyKey()).Range}},
		}}
	case 4, 5:
		kind, req = "get of "+key, gets(key)
	case 6:
		kind, req = "page from "+key, listsFrom(key)
		req.Range.Limit, req.Range.WantCount = 5, true
	default:
		return l.anyClusterRequest()
	}
	if req.Range.Serializable = l.rng.IntN(3) == 0; req.Range.Serializable {
		kind = "serializable " + kind
	}
	return kind, req
}

func putsLeased(key string, lease kv.LeaseID) worker.Request {
	req := puts(key, "v")
	req.Txn.Success[0].Put.Lease = lease
	return req
}

func (l *load) anyClusterRequest() (kind string, req worker.Request) {
	const revisionsKept = 100
	switch choice := l.rng.IntN(5); {
	case choice == 0:
		id := loadLease + kv.LeaseID(l.lastOp)
		return "grant", leaseRequest(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: 3600})
	case choice == 1 && len(l.leases) > 0:
		id := l.leases[0]
		l.leases = l.leases[1:]
		return "revocation", leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: id})
	case choice == 2 && l.told > l.floor+revisionsKept+revisionsKept/4:
		l.floor = l.told - revisionsKept
		return "compaction", compacts(l.floor)
	}
	return "renewal", leaseRequest(wire.Lease{Op: wire.LeaseKeepAlive, ID: loadLease})
}

// run lets time pass. Now and then a node stands still for some milliseconds.
func (l *load) run(d time.Duration) {
	for end := l.Now() + d; l.Now() < end; {
		if l.rng.IntN(l.rarity) == 0 {
			l.ask(l.anyRequest())
		}
		h := l.anyNode()
		if l.rng.IntN(4) == 0 {
			h.Pause()
		}
		l.Wait(time.Duration(l.rng.IntN(5)) * time.Millisecond)
		h.Resume()
		earlier := l.waiting
		l.waiting = nil // some answers lead to further requests
		earlier = slices.DeleteFunc(earlier, l.isAnswered)
		l.waiting = append(earlier, l.waiting...)
		l.unheard = slices.DeleteFunc(l.unheard, l.isHeard)
	}
}

func (l *load) ask(kind string, req worker.Request) *op {
	h := l.anyNode()
	o := h.ask(req)
	l.waiting = append(l.waiting, timedOp{o, kind + " on " + h.ID.String(), l.Now()})
	return o
}

func (l *load) isAnswered(o timedOp) bool {
	switch {
	case o.reply == nil:
		l.checkWait(o, "an answer")
	case o.reply.Err != nil:
		l.Failf("%s: %s: %w", l.step, o.what, o.reply.Err)
	case o.Txn != nil && !mvcc.ReadOnly(o.Txn):
		l.unheard = append(l.unheard, o)
		if id := o.Txn.Success[0].Put.Lease; id > loadLease {
			l.leases = append(l.leases, id)
		}
	case o.Lease != nil && o.Lease.Op == wire.LeaseGrant:
		l.ask("put with a new lease", putsLeased(l.anyKey(), o.Lease.ID))
	}
	return o.reply != nil
}

func (l *load) isHeard(o timedOp) bool {
	for _, w := range l.watchers {
		if w.upTo < o.reply.Txn.Revision {
			l.checkWait(o, "its event on "+w.node.ID.String())
			return false
		}
	}
	return true
}

func (l *load) checkWait(o timedOp, what string) {
	if l.Now() > o.asked+pauseMax {
		l.Failf("%s: the %s at %v still waits for %s", l.step, o.what, o.asked, what)
	}
}

// reshape makes a change, and returns some time after its end.
func (l *load) reshape() {
	next := l.nextMap(l.node(1).Map())
	o := l.ask("new map", worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})
	for began := l.Now(); o.reply == nil || !l.isAtRest(); l.run(tick) {
		if l.Now() > began+20*time.Second {
			l.Failf("%s does not end", l.step)
		}
		l.anyNode().Flush() // a merge ends once all have the keys on stable storage
	}
	l.run(pauseMax + time.Duration(l.rng.IntN(200))*time.Millisecond)
}

// nextMap plans a split, a merge, or other nodes for a shard.
func (l *load) nextMap(m *placement.Map) placement.Map {
	i := l.rng.IntN(len(m.Shards))
	switch s, key := m.Shards[i], l.anyKey(); l.rng.IntN(3) {
	case 0:
		if next, err := m.PlanSplit([]byte(key)); err == nil {
			l.step = fmt.Sprintf("split of %v at %s", m.Locate([]byte(key)).ID, key)
			if both, err := next.PlanSplit([]byte(l.anyKey())); err == nil {
				l.step, both.System.Epoch = l.step+", and of another shard", next.Version()
				return both
			}
			return next
		}
	case 1:
		if next, err := m.PlanMerge(s.Range.Start); err == nil {
			l.step = fmt.Sprintf("merge of %v at %s", s.ID, s.Range.Start)
			return next
		}
	}
	next := *m
	next.System.Epoch++
	next.Shards = slices.Clone(m.Shards)
	s := &next.Shards[i]
	if l.rng.IntN(3) == 0 {
		s = &next.System
	}
	before := s.Nodes
	s.Nodes = nil
	for _, at := range l.rng.Perm(len(l.nodes))[:1+l.rng.IntN(3)] {
		s.Nodes = append(s.Nodes, l.nodes[at].ID)
	}
	l.step = fmt.Sprintf("move of %v from %v to %v", s.ID, before, s.Nodes)
	return next
}

// isAtRest reports whether all nodes have one map that plans nothing, and just its replicas.
func (l *load) isAtRest() bool {
	m := l.node(1).Map()
	for _, h := range l.nodes {
		if h.Map().Version() != m.Version() {
			return false
		}
		for _, s := range append([]placement.Shard{m.System}, m.Shards...) {
			if slices.Contains(s.Nodes, h.ID) != (h.Replica(s.ID) != nil) {
				return false
			}
		}
	}
	return !m.PlansSplit() && !m.PlansMerge()
}
