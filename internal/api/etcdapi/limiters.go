package etcdapi

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// limiters holds the limits on calls in flight. Reads and writes are limited separately,
// so that a flood of one kind does not block the other. All other calls (lease renewals,
// watches, maintenance) are cheap or have to work under any load. They are only counted.
type limiters struct {
	reads, writes *admission.Port
	others        callCounter
	long          longRanges
	waiters       *admission.Waiters
	// oldRenewals is a semaphore for slow renewals that have given up their stream's slot.
	oldRenewals chan struct{}
}

// othersMax leaves room for a node's maximum of watch streams (see package watch) and as
// many other streams.
const othersMax = 32 << 10

// latencyDivisor sets the limiters' latency target: the request timeout divided by it.
const latencyDivisor = 10

func newLimiters(
	draining context.Context, requestTimeout time.Duration, longRangeBytes, burstBytes int64,
) *limiters {
	target := requestTimeout / latencyDivisor
	l := &limiters{
		reads:  admission.NewPort(admission.ReadBytes, target, time.Now),
		writes: admission.NewPort(admission.PortWriteBytes(burstBytes), target, time.Now),
		long:   longRanges{bytesMax: longRangeBytes, held: map[*admission.Account]int64{}},

		oldRenewals: make(chan struct{}, oldRenewalsMax),
	}
	l.others.pool = admission.NewPool(admission.Streams, othersMax)
	l.waiters = admission.NewWaiters(draining, l.reads.Limiter().Bytes, requestTimeout)
	return l
}

// forMethod returns a method's limiter, or nil if its calls are only counted.
func (r *limiters) forMethod(method string) *admission.Port {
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

// admitAt admits a call, whose bytes are not known yet.
func admitAt(port *admission.Port, account *admission.Account) (grpcserver.Slot, error) {
	ticket := port.Admit(account, 0)
	if ticket == nil {
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return portSlot{ticket}, nil
}

// portSlot is the grpcserver.Slot of a read or a write.
type portSlot struct{ *admission.Ticket }

// Reserve implements grpcserver.Slot.
func (s portSlot) Reserve(bytes int) error {
	if !s.Ticket.Reserve(bytes) {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	return nil
}

// Release implements grpcserver.Slot.
func (s portSlot) Release(bytes int, code codes.Code) {
	s.Ticket.Release(bytes, wasServed(code))
}

// callCounter limits the number of calls and ignores their bytes.
type callCounter struct {
	live atomic.Int64
	pool *admission.Pool
}

func (c *callCounter) admit(account *admission.Account) (grpcserver.Slot, error) {
	if c.live.Add(1) > othersMax || c.pool.Take(account) != nil {
		c.live.Add(-1)
		return nil, rpctypes.ErrGRPCRequestTooManyRequests
	}
	return countedCall{c, account}, nil
}

// countedCall is the grpcserver.Slot of a callCounter.
type countedCall struct {
	counter *callCounter
	account *admission.Account
}

// Reserve implements grpcserver.Slot.
func (countedCall) Reserve(int) error { return nil }

// Charge implements grpcserver.Slot.
func (countedCall) Charge(int) {}

// Release implements grpcserver.Slot.
func (c countedCall) Release(int, codes.Code) {
	c.counter.live.Add(-1)
	c.counter.pool.Return(c.account, 1)
}

// wasServed reports whether a call with this code finished in time, and so counts as throughput.
func wasServed(code codes.Code) bool {
	switch code {
	case codes.ResourceExhausted, codes.Unavailable, codes.DeadlineExceeded, codes.Canceled,
		codes.Internal:
		return false
	}
	return true
}
