package worker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// A lease ends even if one transaction can't delete its keys. Its client has timed out
// by then: the answer goes to the client's retry.
func TestLeaseWithManyKeysEnds(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 1000}))
	var keys []string
	for i := range 4000 {
		keys = append(keys, fmt.Sprintf("a%d", i), fmt.Sprintf("z%d", i))
	}
	s.submit(attach(7, keys...))
	s.worker.cfg.Bounds.EffectBytesMax = 60_000 // a quarter of the size of all keys

	revoke := func() string {
		s.events = nil
		s.submit(ofLease(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		s.wait(s.worker.cfg.Timing.RequestTimeout)
		return strings.Join(s.events, ", ")
	}
	s.slow = true // nothing reaches the disk
	if got := revoke(); !strings.Contains(got, kv.ErrUncertain.Error()) {
		t.Errorf("while the disk hangs: %s", got)
	}
	s.wait(100 * time.Millisecond)
	s.slow = false
	if got := revoke(); !strings.Contains(got, "lease 7") || strings.Contains(got, "not found") {
		t.Errorf("the second time: %s", got)
	}
	s.events = nil
	s.submit(Request{Range: &kv.RangeRequest{Limit: 1}})
	if len(s.events) != 1 || strings.Contains(s.events[0], "=") {
		t.Errorf("what is left: %q", s.events)
	}
}

// The keys of a lease are listed even if one answer of a shard can't hold them.
func TestLeaseWithManyKeysIsListed(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	cfg := s.worker.cfg
	cfg.Bounds.AnswerBytesMax = 5
	var err error
	s.worker, err = Open(cfg, s.now)
	s.must(err)
	s.worker.Replicas().Campaign()
	s.wait(time.Second)
	s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 1000}))
	keys := []string{"a", "a\x00", "a1", "a2", "a3", "a4", "a5", "z1", "z2", "z3", "z4"}
	s.submit(attach(7, keys...))
	req := ofLease(wire.Lease{Op: wire.LeaseTimeToLive, ID: 7})
	req.LeaseKeys = true
	s.events = nil
	s.submit(req)
	if len(s.events) != 1 || !strings.HasSuffix(s.events[0], fmt.Sprintf("keys %q", keys)) {
		t.Errorf("%q", s.events)
	}
	s.submit(attach(7, "b001", "b002", "b003", "b004", "b005"))
	if s.submit(req); !strings.Contains(s.events[len(s.events)-1], "more than 40 bytes of keys") {
		t.Errorf("beyond the bound: %q", s.events)
	}
}

// A shard makes one long list of keys in a pass, so that heartbeats go out between them.
// Revocations and short lists don't wait for those of clients.
func TestLongListsOfKeysTakeTurns(t *testing.T) {
	const lists = 20
	s := newScene(t, 1, alone)
	defer s.close()
	cfg := s.worker.cfg
	cfg.Bounds.PartKeysMax = 20
	var err error
	s.worker, err = Open(cfg, s.now)
	s.must(err)
	s.worker.Replicas().Campaign()
	s.wait(time.Second)
	for id, keys := range [][]string{{"a1", "a2", "a3"}, {"b1"}, {"c1", "c2", "c3"}} {
		s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: kv.LeaseID(id + 1), TTL: 1000}))
		s.submit(attach(kv.LeaseID(id+1), keys...))
	}
	for _, id := range append(slices.Repeat([]kv.LeaseID{1}, lists), 2) {
		req := ofLease(wire.Lease{Op: wire.LeaseTimeToLive, ID: id})
		req.LeaseKeys, req.Deadline = true, s.now+wire.Instant(time.Second)
		s.worker.Submit(s.now, req)
	}
	s.events = nil
	s.submit(ofLease(wire.Lease{Op: wire.LeaseRevoke, ID: 3}))
	place := func(text string) int {
		return slices.IndexFunc(s.events, func(e string) bool { return strings.Contains(e, text) })
	}
	if revoked := place("lease 3"); len(s.events) != lists+2 || place("b1") != 0 ||
		revoked < 0 || revoked > lists/2 {
		t.Errorf("%q", s.events)
	}
}

// Once many IDs were listed, further lists of leases wait for the next tick.
func TestLongListsOfLeasesAreShared(t *testing.T) {
	suite.SkipIfQuick(t)
	const leases, lists = 10_000, 8
	s := newScene(t, 1, alone)
	defer s.close()
	s.wait(time.Second)
	for id := range kv.LeaseID(leases) {
		s.submit(ofLease(wire.Lease{Op: wire.LeaseGrant, ID: id + 1, TTL: 1000}))
	}
	s.events = nil
	for range lists {
		s.submit(ofLease(wire.Lease{Op: wire.LeaseList}))
	}
	if len(s.events) != 5 {
		t.Errorf("%d are answered at once", len(s.events))
	}
	s.wait(100 * time.Millisecond)
	if got := strings.Join(s.events, "\n"); strings.Count(got, fmt.Sprint(leases, "]")) != lists {
		t.Errorf("%d answers: %.100s", len(s.events), got)
	}
}
