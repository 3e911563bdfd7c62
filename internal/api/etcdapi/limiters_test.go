package etcdapi

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// TestOtherCallsAreBounded: the number of streams and waiting calls is bounded, and
// they don't count for the limits of reads and writes.
func TestOtherCallsAreBounded(t *testing.T) {
	limiters := newLimiters(nil, requestTimeoutDefault)
	g := newAdmitter(kvfake.New(), limiters, t.Context(), nil)
	const renew, put = "/etcdserverpb.Lease/LeaseKeepAlive", "/etcdserverpb.KV/Put"
	for err := error(nil); err == nil; { // these take nothing from the others
		_, err = g.Admit(t.Context(), "/etcdserverpb.Watch/Watch", nil)
	}
	var last grpcserver.Slot
	for i := range limiters.ledger.Size(admission.Calls) * 3 / 4 {
		slot, err := g.Admit(t.Context(), renew, nil)
		if err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
		last = slot
	}
	for range 2 {
		for _, method := range []string{renew, "/v3lockpb.Lock/Lock"} {
			if _, err := g.Admit(t.Context(), method, nil); status.Code(err) != codes.Unavailable {
				t.Errorf("%s, one too many: %v", method, err)
			}
		}
		if slot, err := g.Admit(t.Context(), put, nil); err != nil || slot == last {
			t.Errorf("put: %v, with the slot of streams: %t", err, slot == last)
		}
		last.Release(0, codes.OK)
		var err error
		if last, err = g.Admit(t.Context(), renew, nil); err != nil {
			t.Errorf("after one has ended: %v", err)
		}
	}
}
