package grpcserver

import (
	"container/list"
	"context"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/net/http2"
)

// flushRoundsMax limits consecutive writes by one goroutine while others keep appending.
// A new goroutine then takes over, so that the handler can continue.
const flushRoundsMax = 16

// writeBytesMax limits a single write. Only a completed write shows that a slow client is
// still reading, but shorter writes make long responses cost more.
const writeBytesMax = 256 << 10

// flush writes the buffered output, unless another goroutine is already writing.
func (c *conn) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flushLocked()
}

// flushSoonLocked lets other goroutines run before it flushes, so that their responses
// go into the same system call. It is called with c.mu held, and releases it.
func (c *conn) flushSoonLocked() {
	o := &c.out
	if o.flushDue || o.flushing || len(o.buf) == 0 && !o.closeAfterFlush {
		c.mu.Unlock()
		return
	}
	o.flushDue = true
	c.mu.Unlock()
	runtime.Gosched()
	c.mu.Lock()
	o.flushDue = false
	c.flushLocked()
	c.mu.Unlock()
}

// flushSoon is flushSoonLocked without c.mu held.
func (c *conn) flushSoon() {
	c.mu.Lock()
	c.flushSoonLocked()
}

// flushLocked writes until the buffer is empty. c.mu is held, but released during
// writes.
func (c *conn) flushLocked() {
	o := &c.out
	if o.flushing {
		return // the writer checks the buffer again before it returns
	}
	o.flushing = true
	for round := 0; len(o.buf) > 0 && c.failure == nil && !o.writeClosed; round++ {
		if round == flushRoundsMax {
			o.flushing = false
			c.server.running.Go(c.flush)
			return
		}
		c.writeLocked()
	}
	o.flushing = false
	if c.endBorrowLocked(); o.writeClosed {
		o.buf = nil // the connection is closed for writing
	}
	if o.closeAfterFlush && !o.writeClosed && c.failure == nil {
		o.writeClosed = true
		c.closeWrite()
	}
	o.resumeReader.Broadcast()
}

// writeLocked writes the buffer once. c.mu is held, but released during the write.
func (c *conn) writeLocked() {
	o := &c.out
	buf := o.buf
	o.buf, o.spare = o.spare[:0], nil
	c.mu.Unlock()
	for part := range slices.Chunk(buf, writeBytesMax) {
		if _, err := c.net.Write(part); err != nil {
			c.fail(err)
			break
		}
		c.liveness.writes.Add(1)
	}
	c.mu.Lock()
	o.recycle(buf)
	o.wakeNext()
	o.resumeReader.Broadcast()
}

// sendLocked sends a message. It waits while the client's windows are full, and returns
// an error if the stream ends meanwhile. c.mu is held, but released while it waits.
func (c *conn) sendLocked(st *stream, message pieces) error {
	o := &c.out
	for size := message.left; message.left > 0; {
		if err := c.awaitWindowLocked(st); err != nil {
			if message.left < size {
				st.abortLocked(http2.ErrCodeCancel)
			}
			return err
		}
		n := min(int64(message.left), int64(o.frameBytesMax), o.window, c.windowLocked(st))
		if c.borrowLocked(message.left); !o.borrows {
			n = min(n, int64(outBytesOwn-len(o.buf)))
		}
		o.data(st.id, &message, int(n))
		o.window -= n
		st.window -= n
		st.noteSentLocked(n)
	}
	return nil
}

// windowLocked returns how many bytes may be sent on a stream. It is negative after the
// client has reduced the initial window. c.mu is held.
func (c *conn) windowLocked(st *stream) int64 { return c.out.initialWindow + st.window }

// awaitWindowLocked waits until a stream may send at least one byte.
func (c *conn) awaitWindowLocked(st *stream) error {
	o := &c.out
	var queued *list.Element
	leave := func() {
		if queued != nil {
			o.queue.Remove(queued)
			queued = nil
			o.wakeNext()
		}
	}
	for c.streams[st.id] == st {
		hasWindow := c.windowLocked(st) > 0
		if c.borrowLocked(1); hasWindow && o.hasRoom() {
			leave()
			return nil
		}
		st.startStallTimerLocked()
		if len(o.buf) > 0 && !o.flushing {
			c.flushLocked()
			continue
		}
		if err := st.Err(); err != nil {
			leave()
			return err
		}
		if !hasWindow {
			leave()
		} else if queued == nil {
			queued = o.queue.PushBack(st)
		}
		_ = st.Done() // starts the timer of the deadline, which wakes this goroutine
		st.waitLocked()
	}
	leave()
	return context.Canceled
}

// waitLocked waits for wakeLocked. c.mu is held, but released while it waits.
func (st *stream) waitLocked() {
	if st.canSend == nil {
		st.canSend = sync.NewCond(&st.conn.mu)
	}
	st.canSend.Wait()
}

// wake is wakeLocked without c.mu.
func (st *stream) wake() {
	st.conn.mu.Lock()
	defer st.conn.mu.Unlock()
	st.wakeLocked()
}

// wakeLocked wakes the goroutine that waits to send. c.mu is held.
func (st *stream) wakeLocked() {
	if st.canSend != nil {
		st.canSend.Broadcast()
	}
}
