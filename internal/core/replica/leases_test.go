package replica

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// leasing parses a request to a data shard about a lease; GrantIDs are numbers:
//
//	1 lease activate 7    2 lease close 7 1    3 lease forget 7 1    4 lease keys 7
//	5 attach k 7          (a put of k on it)
func (s *story) leasing(req *wire.Request, words []string) bool {
	switch words[0] {
	case "attach":
		put := &kv.PutRequest{Key: []byte(words[1]), Value: []byte("v")}
		put.Lease = kv.LeaseID(s.revision(words[2]))
		req.Txn = &kv.TxnRequest{Success: []kv.Op{{Put: put}}}
		return true
	case "lease":
		req.Lease = &wire.Lease{
			Op: map[string]wire.LeaseOp{
				"activate": wire.LeaseActivate, "close": wire.LeaseClose,
				"forget": wire.LeaseForget, "keys": wire.LeaseKeys,
			}[words[1]],
			ID: kv.LeaseID(s.revision(words[2])),
		}
		if len(words) > 3 {
			req.Lease.GrantID = uint64(s.revision(words[3]))
		}
		return true
	}
	return false
}

// attached n=1 [grant=3] [of=2]: the system shard's answer to the oldest Attach, or to
// a later one; without a grant, there is no such lease.
func (s *story) attached() {
	n, i := s.node(), int(s.number("of", 1))-1
	if i >= len(n.attaches) {
		s.c.sayf("%v has not asked", n.id)
		return
	}
	at := n.attaches[i]
	n.attaches = slices.Delete(n.attaches, i, i+1)
	resp := &wire.Response{Code: wire.CodeLeaseNotFound}
	if grantID := s.number("grant", 0); grantID > 0 {
		resp = leaseResponse(at.ID, grantID)
	}
	n.input(func(r *Replica, out *Output) { r.leaseIndex.attached(s.c.now, at, resp, out) })
}

// leasesOf returns the leases of which a data shard has stored states.
func leasesOf(r *Replica) (ids []kv.LeaseID) {
	_, err := r.someLeases(keyspace.KindLease, 0, 1000, func(id kv.LeaseID, _ []byte) error {
		ids = append(ids, id)
		return nil
	})
	if err != nil {
		panic(err)
	}
	return ids
}

// states prints a replica's lease states, and the attached keys.
func (s *story) states() {
	r := s.node().replica
	for _, id := range leasesOf(r) {
		m, _ := r.leaseIndex.states.get(id)
		resp := r.leaseIndex.keysResponse(&keysRequest{id: id}, 100)
		s.c.sayf("%v lease %d grant %d closing %v keys %q", s.node().id, id, m.GrantID, m.Closing,
			resp.Lease.Lease.Keys)
	}
}

func showLeaseResponse(l *wire.LeaseResponse) string {
	if l.Lease.Revision == 0 {
		return fmt.Sprintf("lease %d grant %d", l.Lease.ID, l.GrantID)
	}
	return fmt.Sprintf("lease %d keys %q at %v", l.Lease.ID, l.Lease.Keys, l.Lease.Revision)
}

func TestLeaseEntriesRoundTrip(t *testing.T) {
	changes := []LeaseChange{
		{ID: 7, Record: &keyspace.LeaseRecord{
			GrantID: 1 << 33, TTLSeconds: 60, LeftMillis: 5, Shards: []kv.ShardID{1, 4},
		}},
		{ID: -1},
	}
	data := appendLeases(nil, 300, changes)
	var back []LeaseChange
	batch, err := decodeLeases(data[1:], func(id kv.LeaseID, record []byte) error {
		c := LeaseChange{ID: id}
		if len(record) > 0 {
			rec, err := keyspace.ParseLeaseRecord(record)
			if err != nil {
				return err
			}
			c.Record = &rec
		}
		back = append(back, c)
		return nil
	})
	if err != nil || batch != 300 || data[0] != kindLeases || !reflect.DeepEqual(back, changes) {
		t.Errorf("batch %d, %+v, %v", batch, back, err)
	}
	states := []leaseStateChange{
		{7, leaseActive, 1}, {-1, leaseClosing, 1 << 40}, {9, leaseForgotten, 3},
	}
	data = appendLeaseStates(nil, states)
	got, err := decodeLeaseStates(data[1:])
	if err != nil || data[0] != kindLeaseStates || !slices.Equal(got, states) {
		t.Errorf("%+v, %v", got, err)
	}
}

func FuzzLeaseEntries(f *testing.F) {
	f.Add(appendLeases(nil, 1, []LeaseChange{
		{ID: 7, Record: &keyspace.LeaseRecord{GrantID: 1, TTLSeconds: 2}}, {ID: 8},
	})[1:])
	f.Add(appendLeaseStates(nil, []leaseStateChange{{7, leaseForgotten, 9}})[1:])
	f.Add([]byte{1, 7, 200})
	f.Fuzz(func(t *testing.T, body []byte) {
		refused := func(err error) bool {
			if err != nil && !errors.Is(err, kv.ErrCorrupt) {
				t.Fatalf("an error that does not wrap ErrCorrupt: %v", err)
			}
			return err != nil
		}
		size := 0
		_, err := decodeLeases(body, func(_ kv.LeaseID, record []byte) error {
			size += len(record)
			return nil
		})
		if !refused(err) && size > len(body) {
			t.Fatal("more came out than went in")
		}
		states, err := decodeLeaseStates(body)
		if refused(err) {
			return
		}
		again, err := decodeLeaseStates(appendLeaseStates(nil, states)[1:])
		if err != nil || !slices.Equal(again, states) {
			t.Fatalf("%+v came back as %+v, %v", states, again, err)
		}
	})
}

// A prepared transaction over several shards may still attach a key to a lease that was
// closed since. A request for the lease's keys waits for the transaction.
func TestKeysOfALeaseWaitForTransactions(t *testing.T) {
	s := &story{t: t, c: newCluster(t, 1, DefaultBounds(), ReadLease)}
	defer s.c.close()
	n := s.c.nodes[0]
	n.input(func(r *Replica, _ *Output) { r.Campaign() })
	s.c.settle()
	id := uint64(0)
	ask := func(req wire.Request) {
		id++
		req.ID, req.Shard = id, 1
		n.input(func(r *Replica, out *Output) {
			r.Submit(s.c.now, Origin{Node: 9, ID: req.ID}, &req, out)
		})
		s.c.settle()
	}
	of := func(op wire.LeaseOp) wire.Request {
		return wire.Request{Lease: &wire.Lease{Op: op, ID: 7, GrantID: 5}}
	}
	ask(of(wire.LeaseActivate))
	at := n.attaches[0]
	n.input(func(r *Replica, out *Output) {
		r.Attached(s.c.now, at, leaseResponse(7, 5), out)
	})
	s.c.settle()
	txn := wire.TxnID{Node: 3, Seq: 4}
	ask(wire.Request{Prepare: &wire.Prepare{
		Txn: txn, Primary: 2, Leases: []kv.LeaseID{7, 8},
		Locks: []wire.Lock{{Range: kv.PointRange([]byte("k")), Write: true}},
	}})
	ask(of(wire.LeaseClose))
	s.c.events = nil
	ask(of(wire.LeaseKeys))
	if len(s.c.events) > 0 {
		t.Errorf("answered before the transaction is over: %q", s.c.events)
	}
	put := []mvcc.Write{{Key: []byte("k"), Lease: 7, Create: 50, Version: 1}}
	ask(wire.Request{Resolve: &wire.Resolve{
		Txn: txn, Commit: true, Revision: 50,
		Effect: mvcc.AppendPart(nil, &mvcc.Part{Writes: put, Subs: []uint32{0}}),
	}})
	want := `n1 answers 4: lease 7 keys ["k"] at r50`
	if !slices.Contains(s.c.events, want) {
		t.Errorf("%q, want %q", s.c.events, want)
	}
}

// Each term numbers its batches from 1: a batch of an earlier term in a new leader's
// log does not count as one of its own.
func TestBatchesOfAnEarlierTerm(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	n := c.nodes[0]
	n.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	term := n.replica.Term()
	for _, tt := range []struct{ term, batch, want uint64 }{
		{term - 1, 9, 0}, {term, 1, 1}, {term, 2, 2}, {term - 1, 9, 2},
	} {
		b := n.engine.NewBatch()
		e := &raftpb.Entry{Term: new(tt.term)}
		c.must(n.replica.leaseRecords.apply(b, e, appendLeases(nil, tt.batch, nil)[1:]))
		c.must(b.Commit())
		if got := n.replica.leaseRecords.Batch(); got != tt.want {
			t.Errorf("batch %d of term %d: %d is applied, want %d", tt.batch, tt.term, got, tt.want)
		}
	}
}
