package grpcserver

import (
	"encoding/binary"
	"iter"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Long is a message for SendMsg that is encoded incrementally, as the client reads it, so
// it is never in memory as a whole.
type Long struct {
	// Size is the length of all parts together.
	Size int
	// Parts yields the encoding. Each part is valid only until the next. If it ends early, the
	// stream is reset, which clients report as Unavailable.
	Parts iter.Seq[[]byte]
}

// sendLong sends the prefix of a message, and then its parts.
func (st *stream) sendLong(m *Long) error {
	if int64(m.Size) > math.MaxUint32 {
		return status.Errorf(codes.ResourceExhausted,
			"grpc: a message of %d bytes is too large to send", m.Size)
	}
	if err := st.send(binary.BigEndian.AppendUint32([]byte{0}, uint32(m.Size))); err != nil {
		return err
	}
	left := m.Size
	for part := range m.Parts {
		left -= len(part)
		if err := st.send(part); err != nil {
			st.abort(http2.ErrCodeCancel)
			return err
		}
	}
	if left > 0 {
		st.endUnread()
		return status.Error(codes.Unavailable, "grpc: the rest of a message is not available")
	}
	return nil
}
