// Package placement decides where keys and replicas live, with pure functions on the
// shard map.
//
// It owns the Map (which shard holds which keys), the Descriptor (a shard's own record
// of its range and members), the rules that change them, and the Source, from which all
// parts of a node read the map. It does no I/O; replicas store descriptors, the system
// shard stores the map.
//
// A node's map may be old at any time. That is safe, because a shard refuses requests
// for keys that are not in its descriptor (wire.CodeWrongShard). The refused client
// asks for a newer map, and routes the whole request again:
//
//	system shard ──map──> shardrpc.Client ──Effects.Map──> Source.Offer
//	                      of the refused node                  │ if it is newer
//	                                                           v
//	                      worker and watch.Hub (UpdateMap), admission, node.Store
//
// Nodes join and leave by a new map (Join, Leave, Remove), which an entry in the system
// shard's log stores. The leader of each shard follows it: it adds replicas as
// learners, promotes them once they have caught up, and only then removes replicas that
// the map no longer assigns. A removed replica is not notified; it asks when it has had
// no leader for a while. Package verdict says when a node may be switched off.
//
// A split takes these steps:
//
//  1. The map plans it (PlanSplit), and assigns an ID to the new shard.
//  2. Entries in the shard's own log divide its descriptor (Divide). From then on it
//     refuses the keys of the new shard.
//  3. The map has the new shard (FinishSplit), with a higher Epoch for both. The worker
//     that applies it calls Client.UpdateMap. A node without a replica of the system
//     shard learns the map when a request is refused.
//  4. Client requests are routed again, and watches go on in both shards after the last
//     revision of which they have all events. So the new shard also serves revisions
//     from before it existed.
//
// The first split of a single data shard also changes which shard assigns revisions
// (Map.Oracle).
//
// Invariants, checked by Map.Validate and Descriptor.Validate:
//
//  1. The ranges of a map's data shards tile the key space: they are sorted,
//     the first starts at the first key, each ends where the next starts, and
//     the last has no end.
//  2. Within a shard, replica ids only grow: NextReplica is above every id ever
//     assigned.
//  3. A node holds at most one replica of a shard.
//
// And by Source.Offer and shardrpc.Client.UpdateMap:
//
//  4. Nothing on a node goes back to a lower version of the map.
package placement
