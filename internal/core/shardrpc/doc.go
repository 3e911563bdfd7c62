// Package shardrpc sends requests to shards: it finds their leaders, retries where that
// is safe, enforces timeouts, and matches responses to requests.
//
// It is a pure state machine without goroutine, clock or socket. Each worker has a
// Client, and so has the watch hub. They pass it the responses and the time.
//
//	          ┌──────────── silence, lost, retry ───────────┐
//	          v                                             │
//	Do ──> asked ──not leader──> the hint, or after a pause the next node
//	          │
//	          ├──wrong shard──> asks for a newer map ──> Done
//	          └──any other answer──> Done
//
// An AnyReplica request fails over to the shard's other nodes without backoff.
//
// A client caches the shard map. It fetches a newer one when a shard rejects keys or a
// node announces one, and its owner can supply one with UpdateMap.
//
// Invariants:
//
//  1. Done is called once for each Do or Retry, unless Cancel comes first.
//  2. A request with Policy.Once is sent again only if no node can have executed it.
//  3. Each try has its own request ID. A late result of an earlier try counts, a late
//     error does not.
//  4. Done gets CodeWrongShard when the client has a newer map than the one that chose the
//     shard, or after a pause. So owners can route the request again at once.
package shardrpc
