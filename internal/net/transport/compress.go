package transport

import (
	"time"

	"github.com/klauspost/compress/s2"
)

// Compression costs CPU, so a node compresses only where bytes cost more: for a peer in another
// zone, and on a saturated link (docs/decisions/0067).
const (
	// A message or a chunk is compressed if it has compressedMin to compressedMax bytes, and
	// shrinks by one part in savedPart.
	compressedMin, compressedMax = 1 << 10, payloadStepBytes
	savedPart                    = 8
	// expandedMax bounds what the compressed parts of a frame expand to.
	expandedMax = 2 * compressedMax
	// A sender looks for a queue on its link every lookEvery. Compression may remove the queue, so
	// it goes on for queueMemory.
	lookEvery, queueMemory = 100 * time.Millisecond, time.Minute
)

// compressor compresses what one goroutine sends on a connection. A nil one compresses nothing.
type compressor struct {
	always             bool
	isQueued           func() bool
	lookedAt, queuedAt time.Time
	buf                []byte
}

// newCompressor returns the compressor for a connection that this node has dialled.
func (t *Transport) newCompressor(c *conn) *compressor {
	return &compressor{
		always:   t.opts.Zone != "" && c.peerZone != "" && t.opts.Zone != c.peerZone,
		isQueued: func() bool { return countPackets(c.socket).Queued },
	}
}

func (z *compressor) isOn() bool {
	if z.always {
		return true
	}
	now := time.Now()
	if now.Sub(z.lookedAt) >= lookEvery {
		if z.lookedAt = now; z.isQueued() {
			z.queuedAt = now
		}
	}
	return now.Sub(z.queuedAt) < queueMemory
}

// shrink compresses buf[from:] in place, if that pays.
func (z *compressor) shrink(buf []byte, from int) (_ []byte, ok bool) {
	plain := buf[from:]
	if z == nil || len(plain) < compressedMin || len(plain) > compressedMax || !z.isOn() {
		return buf, false
	}
	packed := s2.Encode(z.buf[:cap(z.buf)], plain)
	if cap(packed) <= compressedMax/4 { // don't keep the memory of one long message
		z.buf = packed
	}
	if len(packed) > len(plain)-len(plain)/savedPart {
		return buf, false
	}
	return append(buf[:from], packed...), true
}

// expand undoes shrink. It fails if the result would be longer than bytesMax.
func expand(packed []byte, bytesMax int) ([]byte, error) {
	if size, err := s2.DecodedLen(packed); err != nil || size > bytesMax {
		return nil, s2.ErrCorrupt
	}
	return s2.Decode(nil, packed)
}
