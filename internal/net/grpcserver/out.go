package grpcserver

import (
	"container/list"
	"encoding/binary"
	"math"
	"sync"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/metadata"
)

const (
	// frameBytesMax is the longest frame that is sent, even if the client allows longer
	// ones.
	frameBytesMax = 64 << 10
	// outBytesMax limits the output buffer. Senders block while it is full.
	outBytesMax = 512 << 10
	// Only borrowersMax connections at a time buffer over outBytesOwn, since their clients may
	// have stopped reading.
	outBytesOwn  = 16 << 10
	borrowersMax = 32
	// outBytesKept is the largest buffer that a connection keeps. When it needs more, it
	// borrows a buffer of outBytesLarge from a shared pool.
	outBytesKept  = 32 << 10
	outBytesLarge = outBytesMax + frameBytesMax + 4<<10

	frameHeadBytes   = 9
	messageHeadBytes = 5
)

// out is the sending half of a connection. The connection's lock guards it.
type out struct {
	buf, spare []byte
	// borrows is set while the connection counts in Server.borrowers.
	borrows bool
	// flushing is true while a goroutine writes to the socket, flushDue while one is about to.
	flushing, flushDue bool
	// closeAfterFlush is set once buf holds the last output. writeClosed is set once that
	// is written and the connection is half-closed.
	closeAfterFlush, writeClosed bool
	// sentSincePing is set by sending headers or data, which entitles the client to
	// another ping.
	sentSincePing bool
	// shrinkTable is set when the client reduces the HPACK table size, and shrunk once we
	// have acknowledged that with a size of 0.
	shrinkTable, shrunk bool
	// window is how much may be sent on the connection, initialWindow on a new stream.
	window, initialWindow int64
	frameBytesMax         int
	headerBytesMax        int64
	// queue has the streams that wait for the window of the connection or for space in
	// buf, in order.
	queue list.List
	// resumeReader is signalled when flushAndThrottle should check again.
	resumeReader sync.Cond
}

var largeBuffers = sync.Pool{New: func() any { return new([outBytesLarge]byte) }}

// reserve switches to a large pooled buffer if n more bytes call for one. Other growth is
// left to append.
func (o *out) reserve(n int) {
	need := len(o.buf) + n
	if need <= cap(o.buf) || need <= outBytesKept || need > outBytesLarge {
		return
	}
	small := o.buf
	o.buf = append(largeBuffers.Get().(*[outBytesLarge]byte)[:0], small...)
	o.recycle(small)
}

// recycle saves a buffer for reuse.
func (o *out) recycle(buf []byte) {
	switch {
	case cap(buf) == outBytesLarge:
		largeBuffers.Put((*[outBytesLarge]byte)(buf[:outBytesLarge]))
	case cap(buf) <= outBytesKept && cap(buf) > cap(o.spare):
		o.spare = buf
	}
}

func (o *out) init(mu *sync.Mutex) {
	o.resumeReader.L = mu
	o.window, o.initialWindow = windowBytesDefault, windowBytesDefault
	o.frameBytesMax = frameBytesDefault
	o.headerBytesMax = math.MaxUint32
}

// hasRoom reports whether the connection's window and buf have space for more data.
func (o *out) hasRoom() bool { return o.window > 0 && len(o.buf) < o.bytesMax() }

func (o *out) bytesMax() int {
	if o.borrows {
		return outBytesMax
	}
	return outBytesOwn
}

// borrowLocked raises bytesMax for n more bytes, if they need it and the server allows it.
func (c *conn) borrowLocked(n int) {
	if o := &c.out; !o.borrows && len(o.buf)+n > outBytesOwn && c.failure == nil {
		if o.borrows = c.server.borrowers.Add(1) <= borrowersMax; !o.borrows {
			c.server.borrowers.Add(-1)
		}
	}
}

// endBorrowLocked undoes borrowLocked, once all is written or the connection has failed.
func (c *conn) endBorrowLocked() {
	if c.out.borrows {
		c.out.borrows = false
		c.server.borrowers.Add(-1)
	}
}

// fitsHeaderList reports whether a header block is within the client's limit. mds is the
// metadata encoded in it.
func (o *out) fitsHeaderList(block []byte, mds ...metadata.MD) bool {
	const own = 5 // the most fields besides the metadata
	bytes := int64(len(block)) + own*fieldOverhead
	for _, md := range mds {
		for _, values := range md {
			bytes += int64(len(values)) * fieldOverhead
		}
	}
	return bytes <= o.headerBytesMax
}

// wakeNext wakes the stream that has waited longest, if it may send.
func (o *out) wakeNext() {
	if first := o.queue.Front(); first != nil && o.hasRoom() {
		first.Value.(*stream).wakeLocked()
	}
}

// frame appends the header of a frame.
func (o *out) frame(size int, kind http2.FrameType, flags http2.Flags, id uint32) {
	o.buf = append(o.buf, byte(size>>16), byte(size>>8), byte(size), byte(kind), byte(flags))
	o.buf = binary.BigEndian.AppendUint32(o.buf, id)
}

func (o *out) settings(list ...http2.Setting) {
	o.frame(6*len(list), http2.FrameSettings, 0, 0)
	for _, s := range list {
		o.buf = binary.BigEndian.AppendUint16(o.buf, uint16(s.ID))
		o.buf = binary.BigEndian.AppendUint32(o.buf, s.Val)
	}
}

func (o *out) settingsAck() { o.frame(0, http2.FrameSettings, http2.FlagSettingsAck, 0) }

func (o *out) windowUpdate(id, bytes uint32) {
	o.frame(4, http2.FrameWindowUpdate, 0, id)
	o.buf = binary.BigEndian.AppendUint32(o.buf, bytes)
}

func (o *out) ping(data [8]byte, flags http2.Flags) {
	o.frame(len(data), http2.FramePing, flags, 0)
	o.buf = append(o.buf, data[:]...)
}

func (o *out) reset(id uint32, code http2.ErrCode) {
	o.frame(4, http2.FrameRSTStream, 0, id)
	o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(code))
}

func (o *out) goAway(lastID uint32, code http2.ErrCode, reason string) {
	o.frame(8+len(reason), http2.FrameGoAway, 0, 0)
	o.buf = binary.BigEndian.AppendUint32(o.buf, lastID)
	o.buf = binary.BigEndian.AppendUint32(o.buf, uint32(code))
	o.buf = append(o.buf, reason...)
}

// emptyTable sets the size of the table to 0 (RFC 7541, 6.3).
const emptyTable = 0x20

// header appends a header block, in several frames if it is long.
func (o *out) header(id uint32, block []byte, endStream bool) {
	o.sentSincePing = true
	if o.shrinkTable && !o.shrunk {
		o.shrunk = true
		block = append([]byte{emptyTable}, block...)
	}
	var flags http2.Flags
	if endStream {
		flags = http2.FlagHeadersEndStream
	}
	kind := http2.FrameHeaders
	for {
		part := block[:min(len(block), o.frameBytesMax)]
		if block = block[len(part):]; len(block) == 0 {
			flags |= http2.FlagHeadersEndHeaders
		}
		o.frame(len(part), kind, flags, id)
		o.buf = append(o.buf, part...)
		if len(block) == 0 {
			return
		}
		kind, flags = http2.FrameContinuation, 0
	}
}

// data appends a DATA frame with the next n bytes of a message. They have to fit into a frame
// and the windows.
func (o *out) data(id uint32, message *pieces, n int) {
	o.sentSincePing = true
	o.reserve(frameHeadBytes + n)
	o.frame(n, http2.FrameData, 0, id)
	o.buf = message.appendTo(o.buf, n)
}
