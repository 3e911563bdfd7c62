package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Simultaneous lease requests share log entries, and a keep-alive needs none unless
// there was a checkpoint since the last one.
func TestLeasesShareEntries(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	index := func() uint64 { return s.worker.Replica(kv.SystemShard).Applied().Index }
	// entries counts the log entries for simultaneous requests about all leases.
	entries := func(op wire.LeaseOp) uint64 {
		before := index()
		s.events = nil
		for id := range kv.LeaseID(1000) {
			req := ofLease(wire.Lease{Op: op, ID: id + 1, TTL: 30})
			req.ID, req.Deadline = uint64(id)+1, s.now+wire.Instant(time.Second)
			s.worker.Submit(s.now, req)
		}
		if s.pass(); op == wire.LeaseList {
			s.wait(50 * time.Millisecond) // most of so many lists wait for the next tick
		}
		if len(s.events) != 1000 {
			t.Fatalf("%d replies, the first is %q", len(s.events), s.events[:1])
		}
		return index() - before
	}
	if n := entries(wire.LeaseGrant); n != 1 {
		t.Errorf("1000 grants take %d entries", n)
	}
	if n := entries(wire.LeaseKeepAlive); n != 0 {
		t.Errorf("1000 keep-alives take %d entries", n)
	}
	before := index()
	s.wait(3100 * time.Millisecond)
	if n := index() - before; n != 1 {
		t.Errorf("the checkpoints of 1000 leases take %d entries", n)
	}
	if n := entries(wire.LeaseKeepAlive); n != 1 {
		t.Errorf("1000 keep-alives after checkpoints take %d entries", n)
	}
	if n := entries(wire.LeaseTimeToLive) + entries(wire.LeaseList); n != 0 {
		t.Errorf("looking takes %d entries", n)
	}
}

// The new leases of a transaction are activated together. One that does not exist does no harm in
// the branch that does not run.
func TestNewLeasesOfATransactionShareEntries(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	txn := &kv.TxnRequest{Failure: attach(999, "a").Txn.Success}
	for id := range kv.LeaseID(100) {
		s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: id + 1, TTL: 30}))
		txn.Success = append(txn.Success, attach(id+1, fmt.Sprintf("a%d", id)).Txn.Success...)
	}
	before := s.worker.Replica(1).Applied()
	s.submit(Request{Txn: txn})
	after := s.worker.Replica(1).Applied()
	if after.Revision == before.Revision || after.Index-before.Index > 3 {
		t.Errorf("the shard has gone from %+v to %+v, want a write within 3 entries", before, after)
	}
}

// A lease's time begins with the answer to its grant, even if the disk is slow.
func TestALeaseBeginsWithTheAnswer(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	for _, slow := range []time.Duration{900 * time.Millisecond, 4 * time.Second} {
		id := kv.LeaseID(slow)
		s.slow = true
		s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: 10}))
		s.wait(slow)
		s.slow = false
		s.pass()
		s.events = nil
		s.submit(ofLease(wire.Lease{Op: wire.LeaseTimeToLive, ID: id}))
		if !strings.Contains(s.events[0], "10 of 10 seconds") {
			t.Errorf("after %v: %q", slow, s.events)
		}
	}
}

// Leases that end at the same time do not wait for each other.
func TestManyLeasesEnd(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	const leases = 400
	for id := range kv.LeaseID(leases) {
		s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: id + 1, TTL: 2}))
		s.submit(attach(id+1, fmt.Sprintf("a%d", id), fmt.Sprintf("z%d", id)))
	}
	s.wait(2 * time.Second)
	s.events = nil
	s.submit(ofLease(wire.Lease{Op: wire.LeaseList}))
	s.submit(Request{Range: &kv.RangeRequest{}})
	if len(s.events) != 2 || !strings.HasSuffix(s.events[0], fmt.Sprintf(": r%d", 1+2*leases)) ||
		!strings.HasSuffix(s.events[1], fmt.Sprintf(": r%d", 1+2*leases)) {
		t.Errorf("%q", s.events)
	}
}

// A put with a lease costs as much as one without.
func BenchmarkPut(b *testing.B) {
	for _, id := range []kv.LeaseID{0, 7} {
		b.Run(fmt.Sprintf("lease=%d", id), func(b *testing.B) {
			t := &testing.T{}
			s := newScene(t, 1, alone)
			defer s.close()
			s.wait(time.Second)
			s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 1000}))
			s.submit(attach(7, "a"))
			keys := make([]string, 1000)
			for i := range keys {
				keys[i] = fmt.Sprintf("a%d", i)
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				s.submit(attach(id, keys[i%len(keys)]))
				s.events = s.events[:0]
			}
		})
	}
}

// The deletion of a lease's keys begins inside a pass. It gets its revision there, without waiting
// for the next input.
func TestRevocationNeedsNoTick(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: 1, TTL: 30}))
	put := &kv.PutRequest{Key: []byte("a"), Lease: 1}
	s.submit(Request{Txn: &kv.TxnRequest{Success: []kv.Op{{Put: put}}}})
	if len(s.events) != 2 {
		t.Fatalf("before the revocation: %q", s.events)
	}
	if s.submit(ofLease(wire.Lease{Op: wire.LeaseRevoke, ID: 1})); len(s.events) != 3 {
		t.Errorf("it is not answered: %q", s.events)
	}
}
