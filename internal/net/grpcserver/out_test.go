package grpcserver

import (
	"bytes"
	"testing"
)

// TestLargeBufferIsShared fills the buffer of a connection as many responses at once
// do.
func TestLargeBufferIsShared(t *testing.T) {
	o := &out{frameBytesMax: frameBytesDefault}
	var want []byte
	for i := range 20 {
		part := bytes.Repeat([]byte{byte(i)}, 10<<10)
		o.data(1, new(newPieces(part, nil)), len(part))
		want = append(want, part...)
	}
	var got []byte
	for buf := o.buf; len(buf) > 0; buf = buf[frameHeadBytes+10<<10:] {
		got = append(got, buf[frameHeadBytes:][:10<<10]...)
	}
	if !bytes.Equal(got, want) {
		t.Error("the buffer has other bytes than were sent")
	}
	if cap(o.buf) != outBytesLarge || cap(o.spare) == 0 || cap(o.spare) > outBytesKept {
		t.Errorf("the buffer has %d bytes, and %d are kept", cap(o.buf), cap(o.spare))
	}
	small := o.spare
	o.recycle(o.buf)
	if cap(o.spare) != cap(small) {
		t.Errorf("a connection keeps %d bytes", cap(o.spare))
	}
}
