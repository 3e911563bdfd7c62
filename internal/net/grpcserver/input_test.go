package grpcserver

import (
	"bytes"
	"encoding/binary"
	"testing"
)

// A message that states a large size gets memory as its bytes arrive, and in few steps.
func TestMessageGrowsWithWhatArrived(t *testing.T) {
	const (
		size, frameBytes = 4 << 20, 16 << 10
		// timesMax is growthMax, and the quarter that a class of buffers may add.
		timesMax, buffersMax = 20, 3
	)
	st := &stream{conn: &conn{server: &Server{}}, method: &method{}}
	st.conn.server.opts.MessageBytesMax = size
	message := binary.BigEndian.AppendUint32([]byte{flagPlain}, size)
	for i := range size {
		message = append(message, byte(i%251))
	}
	large := map[int]bool{}
	for have, n := 0, messageHeadBytes; have+n < len(message); n = frameBytes {
		st.assemble(message[have : have+n])
		have += n
		room := cap(st.input.partial.bytes)
		if room > max(smallBytes, min(timesMax*have, len(message)+len(message)/4)) {
			t.Fatalf("room for %d bytes after %d of %d", room, have, len(message))
		}
		if room > smallBytes {
			large[room] = true
		}
	}
	if len(large) > buffersMax {
		t.Errorf("the message was in %d large buffers", len(large))
	}
	st.assemble(message[len(message)-frameBytes:])
	if got := st.input.messages; len(got) != 1 || !bytes.Equal(got[0].bytes, message) {
		t.Errorf("%d messages, or other bytes; failure: %v", len(got), st.input.failure)
	}
}
