package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	heartbeatsStamp   = 1<<2 | kindUint
	heartbeatsAnswer  = 2<<2 | kindUint
	heartbeatsShards  = 3<<2 | kindList
	heartbeatsBundles = 4<<2 | kindList

	heartbeatShard   = 1<<2 | kindUint
	heartbeatReplica = 2<<2 | kindUint
	heartbeatTerm    = 3<<2 | kindUint
	heartbeatIndex   = 4<<2 | kindUint
	heartbeatClosed  = 5<<2 | kindUint
	heartbeatRefused = 6<<2 | kindUint
	heartbeatBundle  = 7<<2 | kindUint
	heartbeatPlace   = 8<<2 | kindUint

	bundleID     = 1<<2 | kindUint
	bundleClosed = 2<<2 | kindUint
	bundleTaken  = 3<<2 | kindUint

	// heartbeatBytesMin is the size of the shortest heartbeat: it always has its shard
	// and replica. heartbeatBytesMax is more than the size of the longest.
	heartbeatBytesMin = 5
	heartbeatBytesMax = 80
	// A bundle always has its ID.
	bundleBytesMin = 3
	bundleBytesMax = 40
)

// Answer returns the response that accepts or refuses h.
func (h *Heartbeat) Answer(taken bool) Heartbeat {
	return Heartbeat{Shard: h.Shard, Replica: h.Replica, Term: h.Term, Refused: !taken}
}

// Take marks heartbeats of a bundle as accepted, in a response. places is a bitmap.
func (m *Heartbeats) Take(bundle, places uint64) {
	if last := len(m.Bundles) - 1; last >= 0 && m.Bundles[last].ID == bundle {
		m.Bundles[last].Taken |= places
		return
	}
	m.Bundles = append(m.Bundles, Bundle{ID: bundle, Taken: places})
}

func appendHeartbeats(buf []byte, m *Heartbeats) []byte {
	buf = appendUint(buf, heartbeatsStamp, uint64(m.Stamp))
	buf = appendBool(buf, heartbeatsAnswer, m.Answer)
	buf = appendElements(buf, heartbeatsShards, m.Shards, appendHeartbeat)
	buf = appendElements(buf, heartbeatsBundles, m.Bundles, appendBundle)
	return appendEnd(buf)
}

func appendBundle(buf []byte, b *Bundle) []byte {
	buf = appendPresent(buf, bundleID, &b.ID)
	buf = appendUint(buf, bundleClosed, uint64(b.Closed))
	buf = appendUint(buf, bundleTaken, b.Taken)
	return appendEnd(buf)
}

func appendHeartbeat(buf []byte, h *Heartbeat) []byte {
	shard, replica := uint64(h.Shard), uint64(h.Replica)
	buf = appendPresent(buf, heartbeatShard, &shard)
	buf = appendPresent(buf, heartbeatReplica, &replica)
	buf = appendUint(buf, heartbeatTerm, h.Term)
	buf = appendUint(buf, heartbeatIndex, h.Index)
	buf = appendUint(buf, heartbeatClosed, uint64(h.Closed))
	buf = appendBool(buf, heartbeatRefused, h.Refused)
	buf = appendUint(buf, heartbeatBundle, h.Bundle)
	buf = appendUint(buf, heartbeatPlace, uint64(h.Place))
	return appendEnd(buf)
}

func (r *reader) heartbeats() *Heartbeats {
	out := new(Heartbeats)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case heartbeatsStamp:
			out.Stamp = Instant(r.uint())
		case heartbeatsAnswer:
			out.Answer = r.bool()
		case heartbeatsShards:
			out.Shards = make([]Heartbeat, r.count(heartbeatBytesMin))
			for i := range out.Shards {
				r.heartbeat(&out.Shards[i])
			}
		case heartbeatsBundles:
			out.Bundles = make([]Bundle, r.count(bundleBytesMin))
			for i := range out.Bundles {
				r.bundle(&out.Bundles[i])
			}
		default:
			r.skip(tag)
		}
	}
	return out
}

func (r *reader) heartbeat(out *Heartbeat) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case heartbeatShard:
			out.Shard = kv.ShardID(r.uintMax(math.MaxUint32))
		case heartbeatReplica:
			out.Replica = kv.ReplicaID(r.uint())
		case heartbeatTerm:
			out.Term = r.uint()
		case heartbeatIndex:
			out.Index = r.uint()
		case heartbeatClosed:
			out.Closed = kv.Revision(r.uint())
		case heartbeatRefused:
			out.Refused = r.bool()
		case heartbeatBundle:
			out.Bundle = r.uint()
		case heartbeatPlace:
			out.Place = BundlePlace(r.uintMax(BundleShardsMax - 1))
		default:
			r.skip(tag)
		}
	}
}

func (r *reader) bundle(out *Bundle) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case bundleID:
			out.ID = r.uint()
		case bundleClosed:
			out.Closed = kv.Revision(r.uint())
		case bundleTaken:
			out.Taken = r.uint()
		default:
			r.skip(tag)
		}
	}
}
