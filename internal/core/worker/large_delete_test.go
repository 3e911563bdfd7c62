package worker

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// sceneWithManyKeys has too many keys for a transaction to delete them one by one.
func sceneWithManyKeys(t *testing.T) *scene {
	s := newScene(t, 1, alone)
	t.Cleanup(s.close)
	s.wait(time.Second)
	for from := 0; from < 3000; from += 1000 {
		req := &kv.TxnRequest{}
		for i := range 1000 {
			put := &kv.PutRequest{Key: fmt.Appendf(nil, "a%d", from+i)}
			req.Success = append(req.Success, kv.Op{Put: put})
		}
		s.submit(Request{Txn: req})
	}
	s.events = nil
	return s
}

func (s *scene) submitDelete(timeout, countTimeout time.Duration) {
	keys := kv.Range{Start: []byte("a"), End: []byte("b")}
	s.submit(Request{
		Txn:      &kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}},
		Deadline: s.now + wire.Instant(timeout), CountDeadline: s.now + wire.Instant(countTimeout),
	})
}

func (s *scene) countKeys() string {
	s.events = nil
	s.submit(Request{Range: &kv.RangeRequest{CountOnly: true}})
	return strings.Join(s.events, ", ")
}

// Counting the keys may take longer than other requests: here because the log is slow
// to save the locks. The rest has a normal request's timeout.
func TestLargeDeleteMayCountForLong(t *testing.T) {
	s := sceneWithManyKeys(t)
	s.slow = true
	s.submitDelete(5*time.Second, 50*time.Second)
	s.wait(20 * time.Second)
	if len(s.events) != 0 {
		t.Fatalf("answered before the keys were counted: %q", s.events)
	}
	s.slow = false
	s.wait(time.Second)
	if got := strings.Join(s.events, ", "); !strings.HasSuffix(got, ": r5") {
		t.Errorf("answer: %s", got)
	}
	if got := s.countKeys(); strings.Contains(got, "keys") {
		t.Errorf("left: %s", got)
	}
}

func TestLargeDeleteEndsAtItsDeadline(t *testing.T) {
	s := sceneWithManyKeys(t)
	s.slow = true
	s.submitDelete(5*time.Second, 10*time.Second)
	s.wait(11 * time.Second)
	s.slow = false
	s.wait(time.Second)
	if got := strings.Join(s.events, ", "); !strings.Contains(got, kv.ErrTimeout.Error()) {
		t.Errorf("answer: %s", got)
	}
	if got := s.countKeys(); !strings.Contains(got, "3000 keys") {
		t.Errorf("left: %s", got)
	}
}

// Once the client is gone, the range is unlocked, and not deleted.
func TestCanceledDeleteUnlocksItsRange(t *testing.T) {
	s := sceneWithManyKeys(t)
	s.slow = true
	s.submitDelete(5*time.Second, 50*time.Second)
	s.wait(time.Second)
	s.worker.Cancel(s.now, s.lastID)
	s.pass()
	s.slow = false
	s.wait(time.Second)
	s.events = nil
	s.submit(Request{Txn: &kv.TxnRequest{Success: []kv.Op{
		{Put: &kv.PutRequest{Key: []byte("a0"), Value: []byte("new")}},
	}}})
	if got := strings.Join(s.events, ", "); !strings.HasSuffix(got, ": r5") {
		t.Errorf("a put in the range: %s", got)
	}
	if got := s.countKeys(); !strings.Contains(got, "3000 keys") {
		t.Errorf("left: %s", got)
	}
}
