// Package shardrpc sends requests to shards: it finds their leaders, repeats requests
// where that is safe, gives up in time, and matches responses to requests.
//
// It is a pure state machine without goroutine, clock or socket. Each worker has a Client,
// and so has the hub of watches. They pass it the responses and the time.
//
//	          ┌──────────── silence, lost, retry ───────────┐
//	          v                                             │
//	Do ──> asked ──not leader──> the hint, or after a pause the next node
//	          │
//	          ├──wrong shard──> asks for a newer map ──> Done
//	          └──any other answer──> Done
//
// A new request for any replica goes on to the other nodes of its shard without a pause.
//
// A client has the shard map, and keeps it current: it asks for a newer one when a shard
// refuses keys or a node announces one, and takes the maps that its owner gets otherwise
// (UpdateMap).
//
// Invariants:
//
//  1. Done is called once for each Do or Retry, unless Cancel comes first.
//  2. A request with Policy.Once is sent again only if no node can have carried it out.
//  3. Each try has its own request ID. A late result of an earlier try counts, a late
//     error does not.
//  4. Done gets CodeWrongShard when the client has a newer map than the one that chose the
//     shard, or after a pause. So owners can route the request again at once.
package shardrpc
