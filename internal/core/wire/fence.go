package wire

// Fence makes a shard refuse the requests that maps before a version have routed. The answer is an
// empty Outcome, once none of them can take effect any more. It may be repeated.
type Fence struct {
	MapVersion uint64
	// Splits is the shard's number by the sender's map. A child that the sender does not know would
	// lack the fence, so the shard answers CodeWrongShard if it has more.
	Splits uint64
}

const (
	fenceMapVersion = 1<<2 | kindUint
	fenceSplits     = 2<<2 | kindUint
)

func appendFence(buf []byte, q *Fence) []byte {
	buf = appendUint(buf, fenceMapVersion, q.MapVersion)
	return appendEnd(appendUint(buf, fenceSplits, q.Splits))
}

func (r *reader) fence() *Fence {
	out := new(Fence)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case fenceMapVersion:
			out.MapVersion = r.uint()
		case fenceSplits:
			out.Splits = r.uint()
		default:
			r.skip(tag)
		}
	}
	return out
}
