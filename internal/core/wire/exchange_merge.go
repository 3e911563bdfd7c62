package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// MergeStep is a step of a merge, which a shard requests from the shard that takes its
// keys.
type MergeStep uint8

const (
	// MergePrepare asks it to keep its replicas, which must be in the same places as in
	// Descriptor.
	MergePrepare MergeStep = iota
	// MergeTake asks it to take the keys.
	MergeTake
	// MergeTaken tells it that a node has the keys on stable storage.
	MergeTaken
)

// Merge is a request of the shard From to the shard that takes its keys. It is answered
// with Outcome once the step is done. It is sent only if all nodes support it.
type Merge struct {
	Step MergeStep
	// Number is the merge's number in the shard map.
	Number uint64
	From   kv.ShardID
	// Node and Incarnation name the directory of a MergeTaken.
	Node        kv.NodeID
	Incarnation kv.Incarnation
	// Descriptor is the descriptor of From (package placement).
	Descriptor []byte
}

const (
	mergeStep        = 1<<2 | kindUint
	mergeNumber      = 2<<2 | kindUint
	mergeFrom        = 3<<2 | kindUint
	mergeNode        = 4<<2 | kindUint
	mergeIncarnation = 5<<2 | kindUint
	mergeDescriptor  = 6<<2 | kindBytes
)

func appendMerge(buf []byte, q *Merge) []byte {
	buf = appendUint(buf, mergeStep, uint64(q.Step))
	buf = appendUint(buf, mergeNumber, q.Number)
	buf = appendUint(buf, mergeFrom, uint64(q.From))
	buf = appendUint(buf, mergeNode, uint64(q.Node))
	buf = appendUint(buf, mergeIncarnation, uint64(q.Incarnation))
	buf = appendBytes(buf, mergeDescriptor, q.Descriptor)
	return appendEnd(buf)
}

func (r *reader) merge() *Merge {
	out := new(Merge)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case mergeStep:
			out.Step = MergeStep(r.uintMax(uint64(MergeTaken)))
		case mergeNumber:
			out.Number = r.uint()
		case mergeFrom:
			out.From = kv.ShardID(r.uintMax(math.MaxUint32))
		case mergeNode:
			out.Node = kv.NodeID(r.uint())
		case mergeIncarnation:
			out.Incarnation = kv.Incarnation(r.uint())
		case mergeDescriptor:
			out.Descriptor = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}
