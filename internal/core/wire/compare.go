package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// CompareOp is a step of the comparison of replicas: see package compare.
type CompareOp uint8

const (
	// CompareAsk asks a replica for the digest of a part.
	CompareAsk CompareOp = iota
	// CompareDigest and CompareRefused answer it.
	CompareDigest
	CompareRefused
	// CompareDiffers tells a replica that a majority has another digest.
	CompareDiffers
	// CompareWanted tells the leader that a replica was not compared since it was opened.
	CompareWanted
	// CompareQuarantined tells the leader that a replica has stopped serving, and CompareSetAside
	// that its data is saved too.
	CompareQuarantined
	CompareSetAside
)

// Compare is a message between a leader and one of its replicas. It is sent as a Request without an
// ID, which gets no Response. It may be lost, repeated or late.
type Compare struct {
	Op CompareOp
	// Replica is the one that the leader asks, in both directions.
	Replica kv.ReplicaID
	// Stamp is the leader's time when it asked. It identifies the question.
	Stamp Instant
	// Index is the applied index at which the part is read.
	Index uint64
	// Position is where the part begins, or in a digest where the next one does.
	Position []byte
	// Urgent means that an operator or a rebuild waits.
	Urgent bool
	Hash   uint32
	// Pause is how long the leader should wait before it asks this node again.
	Pause Instant
}

const (
	comparisonOp       = 1<<2 | kindUint
	comparisonReplica  = 2<<2 | kindUint
	comparisonStamp    = 3<<2 | kindUint
	comparisonIndex    = 4<<2 | kindUint
	comparisonPosition = 5<<2 | kindBytes
	comparisonUrgent   = 6<<2 | kindUint
	comparisonHash     = 7<<2 | kindUint
	comparisonPause    = 8<<2 | kindUint
)

func appendComparison(buf []byte, q *Compare) []byte {
	buf = appendUint(buf, comparisonOp, uint64(q.Op))
	buf = appendUint(buf, comparisonReplica, uint64(q.Replica))
	buf = appendUint(buf, comparisonStamp, uint64(q.Stamp))
	buf = appendUint(buf, comparisonIndex, q.Index)
	buf = appendBytes(buf, comparisonPosition, q.Position)
	buf = appendBool(buf, comparisonUrgent, q.Urgent)
	buf = appendUint(buf, comparisonHash, uint64(q.Hash))
	return appendEnd(appendUint(buf, comparisonPause, uint64(q.Pause)))
}

func (r *reader) comparison() *Compare {
	out := new(Compare)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case comparisonOp:
			out.Op = CompareOp(r.uintMax(math.MaxUint8))
		case comparisonReplica:
			out.Replica = kv.ReplicaID(r.uint())
		case comparisonStamp:
			out.Stamp = Instant(r.uint())
		case comparisonIndex:
			out.Index = r.uint()
		case comparisonPosition:
			out.Position = r.bytes()
		case comparisonUrgent:
			out.Urgent = r.bool()
		case comparisonHash:
			out.Hash = uint32(r.uintMax(math.MaxUint32))
		case comparisonPause:
			out.Pause = Instant(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}
