// Package admission sheds load with adaptive concurrency limits, so that admitted
// requests finish in time and the others fail fast.
//
// Without a limit, an overloaded server fills its queues: every request is late, and much
// of the work is for clients that have given up. A Limiter measures throughput and
// applies Little's law,
//
//	concurrency = throughput × latency
//
// to admit only as much as keeps latency at a target. It needs no model of the machine or
// of a request's cost:
//
//	Acquire ──refused at the limit──> in flight ──> Release ──> throughput
//	                   ^                                            │
//	                   └─── limit = throughput × latency target ────┘
//
// A Limiter is safe for concurrent use. Acquire and Release cost one or two atomic
// additions. Lists, and long writes that a port has read, can queue in Wait
// instead of being refused. Invariants:
//
//  1. The amount in flight exceeds the limit by at most one request, plus what was added
//     with Charge, plus a port's overtaken requests (up to Bounds.Max), plus those of
//     accounts that hold less than their part (up to twice that).
//  2. The limit stays between Bounds.Min and Max, but falls to Stalled while throughput
//     is zero. While less than half of it is used, it returns to Default.
//  3. A request that was admitted is never cancelled.
//
// A RequestLimiter pairs a Limiter for requests with one for bytes, so it always admits a
// thousand small requests, but not a gigabyte of values. A Bulk queues large transactions
// behind a Limiter for their keys.
//
// Each call of a client has an Account (decision 52), and the Ledger records what each holds
// (decision 63). It has the two ports, at which the reads and the writes of all APIs are limited.
// An account has a part of each limit, and before the limiter of a shard it waits for its rates and
// its Turn. The Ledger also bounds what callers hold for as long as they like: memory for messages,
// answers and events, streams, connections and leases. resource.go lists these, book.go has the
// one rule for all, and budget.go the bound that all kinds of memory share.
package admission
