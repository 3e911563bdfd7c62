// Package timing is the source of a node's timers (docs/decisions/0053-timers.md).
//
//	election-timeout ────┬──> Election ──> every Timeout
//	measured round trips ┘
//	election-timeout, heartbeat-interval ──> Tick, Lease
//
// Any goroutine may call it. Nodes may have different settings, or a release without any, so:
//
//  1. No node sends less often than by default. Intervals and pauses are never stretched.
//  2. No Timeout is shorter than by default.
//  3. No leader lease is longer than LeaseMax, for which every restarted voter waits.
package timing

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// The defaults and bounds of the settings. ElectionMax is etcd's.
const (
	ElectionDefault  = 600 * time.Millisecond
	ElectionMin      = 60 * time.Millisecond
	ElectionMax      = 50 * time.Second
	HeartbeatDefault = 100 * time.Millisecond
	HeartbeatMin     = 10 * time.Millisecond
)

const (
	// HeartbeatTicks is the number of ticks between two heartbeats.
	HeartbeatTicks = 2
	// ElectionTicks is the least number of ticks in an election timeout.
	ElectionTicks = 12
	// LeaseMax is the leader lease by default.
	LeaseMax = ElectionDefault * 5 / 6
	// RequestTimeoutDefault is the time limit of a request with the default election timeout.
	RequestTimeoutDefault = 5 * time.Second
)

// Timeout is how long to wait for other nodes or their disks, with the default election timeout.
// Timers.Of stretches it. Packages define theirs as multiples of the three below.
type Timeout time.Duration

const (
	// RoundTrip is enough for an answer that needs no disk, even if a quorum confirms it.
	RoundTrip = Timeout(ElectionDefault / 2)
	// Silence is the time without a heartbeat, or an answer to one, after which a node is absent.
	Silence = Timeout(LeaseMax)
	// Commit is enough for an answer that needs a quorum, and its disks.
	Commit = 2 * Silence
)

// Settings are the election timeout and the heartbeat interval of a node; 0 is the default.
type Settings struct {
	Election, Heartbeat time.Duration
}

// ElectionTimeout is at least five times a long heartbeat interval, as etcd demands.
func (s Settings) ElectionTimeout() time.Duration {
	election := cmp.Or(s.Election, ElectionDefault)
	if s.Heartbeat > HeartbeatDefault {
		return max(election, 5*s.Heartbeat)
	}
	return election
}

// Tick returns the interval at which workers are ticked.
func (s Settings) Tick() time.Duration {
	heartbeat := min(cmp.Or(s.Heartbeat, HeartbeatDefault), HeartbeatDefault)
	return min(heartbeat/HeartbeatTicks, s.ElectionTimeout()/ElectionTicks)
}

// Lease returns for how long a leader asks its followers not to vote, after each heartbeat.
func (s Settings) Lease() time.Duration { return min(LeaseOf(s.ElectionTimeout()), LeaseMax) }

// LeaseOf returns the longest lease that ends before an election timeout does.
func LeaseOf(election time.Duration) time.Duration { return election * 5 / 6 }

// ElectionOf is the inverse of LeaseOf.
func ElectionOf(lease time.Duration) time.Duration { return lease * 6 / 5 }

// LessDrift returns the part of a lease on which a leader counts: its clock may be the slower one.
func LessDrift[T ~int64](lease T) T { return lease - lease/10 }

// RequestTimeout returns the default time limit of a request. As in etcd, it leaves room for a long
// election.
func (s Settings) RequestTimeout() time.Duration {
	if election := s.ElectionTimeout(); election > ElectionDefault {
		return RequestTimeoutDefault + 2*election
	}
	return RequestTimeoutDefault
}

// LeaseTTLMin returns the least time to live of a client's lease, in seconds. As in etcd, it is one
// and a half election timeouts.
func (s Settings) LeaseTTLMin() int64 {
	return max(kv.LeaseTTLMin, int64((s.ElectionTimeout()*3/2+time.Second-1)/time.Second))
}
