package admission

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// Resource is something of a node that callers hold.
type Resource uint8

// The resources. The first five are bytes of memory, and draw on one budget. A request that holds
// one of these waits only for later ones.
const (
	// Messages are the requests that no port counts, and long headers.
	Messages Resource = iota
	// Transactions are those with many operations, from before they are decoded to their answer.
	Transactions
	// Answers are those of up to one page, LongAnswers those of several.
	Answers
	LongAnswers
	Events
	// Guesses are the gets that are read without memory, to learn their length.
	Guesses
	// Scrapes are those of metrics, while they are made. They must not wait for reads, which may
	// wait for a leader.
	Scrapes
	// LongLists are those of the keys of a lease, while they are read.
	LongLists
	// Streams are those of watches, and Calls all others that no port limits.
	Streams
	Calls
	Watches
	// Connections belong to users. Guests' can be closed to make room, so they count apart.
	Connections
	guestConnections
	// Relays are the HTTP/2 requests that are not gRPC. Each is a connection too.
	Relays
	Leases
	// Renewals are those of leases, beyond the first few of each stream.
	Renewals
	PasswordChecks
	// Jobs are du, history, undo and backups.
	Jobs
	// Snapshots are being written. Each has a temporary file until it is sent.
	Snapshots
	Files
	resources
)

// NoTurns stands for a resource that is never waited for.
const NoTurns = resources

// Unlimited is the size of a resource without a bound.
const Unlimited = math.MaxInt64 / 16

// rule says how a resource is divided.
type rule struct {
	// name is the label of its metrics.
	name string
	// size is the node's bound, unless SetSize sets another.
	size int64
	// A caller gets more while it holds at most factor times what stays free. With 3, the first
	// gets three quarters, the next three quarters of the rest. With 0, one may take all.
	factor int64
	// callerMax bounds each caller, and tenantMax each tenant, unless they are 0.
	callerMax, tenantMax int64
	// unitBytes is about the memory of one, for a resource that is not itself memory. Much of it is
	// the stacks of goroutines.
	unitBytes int64
}

var rules = [resources]rule{
	Answers:          {name: "answer_bytes", size: 512 << 20, factor: 3},
	LongAnswers:      {name: "long_answer_bytes", size: Unlimited, factor: 1},
	Messages:         {name: "message_bytes", size: 256 << 20, factor: 3},
	Transactions:     {name: "transaction_bytes", size: 1 << 30, factor: 3},
	Events:           {name: "event_bytes", size: 512 << 20, factor: 3},
	Guesses:          {name: "gets_without_memory", size: 32, callerMax: 4},
	Scrapes:          {name: "scrapes", size: 4, callerMax: 2},
	LongLists:        {name: "long_lease_lists", size: 1},
	Streams:          {name: "streams", size: 44_000, factor: 3, unitBytes: 32 << 10},
	Calls:            {name: "calls", size: 44_000, factor: 3, unitBytes: 16 << 10},
	Watches:          {name: "watches", size: Unlimited, factor: 3, unitBytes: 2 << 10},
	Connections:      {name: "connections", size: Unlimited, factor: 3, unitBytes: 32 << 10},
	guestConnections: {name: "guest_connections", size: Unlimited, unitBytes: 32 << 10},
	Relays:           {name: "http2_requests", size: Unlimited, factor: 3},
	Leases:           {name: "leases", size: 1_400_000, factor: 3},
	Renewals:         {name: "renewals", size: 22_000, factor: 3},
	PasswordChecks:   {name: "password_checks", size: 2},
	Jobs:             {name: "jobs", size: 20, callerMax: 16, tenantMax: 4},
	Snapshots:        {name: "snapshots", size: 3, callerMax: 1},
	Files:            {name: "temporary_files", size: 16, callerMax: 4},
}

// memories is the number of resources that are memory.
const memories = Events + 1

func (r Resource) isMemory() bool { return r < memories }

// limitIn returns the limit that a share sets, 0 for none.
func (r Resource) limitIn(s *kv.Share) int64 {
	switch r {
	case Watches:
		return s.Watches
	case Connections:
		return s.Connections
	}
	return 0
}
