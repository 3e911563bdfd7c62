// Package admission limits the requests in progress, so that admitted requests finish
// in time and the others fail at once.
//
// Without a limit, an overloaded server fills its queues. Then every request is late,
// and much of the work is for clients that no longer wait. So a Limiter measures how
// much the server finishes in a second, and by Little's law
//
//	in progress = done a second × seconds that each takes
//
// it admits as much as makes each request take its target time. It does not need to
// know how fast the machine is or what a request costs:
//
//	Acquire ──refused if live ≥ limit──> live ──> Release ──> done
//	                   ^                                        │
//	                   └──── limit = done a second × target ────┘
//
// A Limiter may be used by any goroutine. Acquire and Release cost an atomic addition
// or two. Reads take little memory before they begin, so they may Wait for room instead.
//
//  1. live never exceeds the limit by more than one request, what is charged, and, up to
//     Bounds.Max, what later requests have overtaken at a Port.
//  2. The limit lies between Bounds.Min and Max, or falls to Stalled while nothing is
//     finished. While less than half of it is used, it goes to Default.
//  3. A request that was admitted is never cancelled.
//
// A RequestLimiter has two Limiters: one for the number of requests, and one for their
// bytes. So a thousand clients with small requests are always admitted, but not a
// gigabyte of values. A Bulk has one for the keys of large transactions, which wait.
package admission
