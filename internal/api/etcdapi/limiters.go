package etcdapi

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// limiters counts calls in the ledger. Reads and writes pass its ports. All other calls (lease
// renewals, watches, maintenance) are cheap or have to work under any load.
type limiters struct {
	reads, writes *admission.PortLimiter
	ledger        *admission.Ledger
	long          longRanges
}

func newLimiters(ledger *admission.Ledger, timeout time.Duration) *limiters {
	if ledger == nil {
		ledger = admission.NewLedger(admission.Config{RequestTimeout: timeout})
	}
	l := &limiters{ledger: ledger, long: longRanges{ledger, ledger.Size(admission.LongAnswers)}}
	l.reads, l.writes = ledger.PortLimiters()
	return l
}

// forMethod returns a method's limiter, or nil if its calls are only counted.
func (r *limiters) forMethod(method string) *admission.PortLimiter {
	switch method {
	case "/etcdserverpb.KV/Range":
		return r.reads
	case "/etcdserverpb.KV/Put", "/etcdserverpb.KV/DeleteRange", "/etcdserverpb.KV/Txn",
		"/etcdserverpb.Lease/LeaseGrant":
		return r.writes
	}
	return nil
}

// isRated reports whether a method's calls count against their caller's requests a second. The node
// counts watches itself.
func isRated(name string) bool {
	switch service, method, _ := strings.Cut(name, "/"); service {
	case "etcdserverpb.KV":
		return method != "Compact"
	case "etcdserverpb.Lease":
		return method == "LeaseGrant"
	case "v3lockpb.Lock", "v3electionpb.Election":
		return method != "Unlock" && method != "Resign"
	}
	return false
}

// admit admits a call, whose bytes are not known yet. user is nil for a guest.
func (r *limiters) admit(
	ctx context.Context, method string, user *admission.Account,
) (grpcserver.Slot, error) {
	conn := admission.ConnOf(ctx)
	if port := r.forMethod(method); port != nil {
		if ticket := port.Admit(cmp.Or(user, admission.AccountOf(ctx)), conn, 0); ticket != nil {
			return portSlot{ticket}, nil
		}
		return nil, refusalOf(method)
	}
	resource := admission.Calls
	if method == "/etcdserverpb.Watch/Watch" {
		resource = admission.Streams
	}
	call, err := r.ledger.Begin(admission.WithAccount(ctx, user), resource)
	if err != nil {
		return nil, refusalOf(method)
	}
	return countedCall{call}, nil
}

// holdHeader is grpcserver.Options.HoldHeader.
func (r *limiters) holdHeader(ctx context.Context, bytes int) error {
	held, err := r.ledger.Take(ctx, admission.Messages, int64(bytes))
	held.ReleaseAfter(ctx)
	return err
}

// portSlot is the grpcserver.Slot of a read or a write.
type portSlot struct{ *admission.Ticket }

// Reserve implements grpcserver.Slot.
func (s portSlot) Reserve(bytes int) error {
	if !s.Ticket.Reserve(bytes) {
		return errTooMany
	}
	return nil
}

// Release implements grpcserver.Slot.
func (s portSlot) Release(bytes int, code codes.Code) {
	s.Ticket.Release(bytes, wasServed(code))
}

// countedCall is the grpcserver.Slot of any other call.
type countedCall struct{ *admission.Call }

// Reserve implements grpcserver.Slot.
func (c countedCall) Reserve(bytes int) error {
	if err := c.Call.Reserve(bytes); err != nil {
		return toEtcdError(err)
	}
	return nil
}

// Release implements grpcserver.Slot.
func (c countedCall) Release(bytes int, _ codes.Code) { c.End(bytes) }

// wasServed reports whether a call with this code finished in time, and so counts as throughput.
func wasServed(code codes.Code) bool {
	switch code {
	case codes.ResourceExhausted, codes.Unavailable, codes.DeadlineExceeded, codes.Canceled,
		codes.Internal:
		return false
	}
	return true
}
