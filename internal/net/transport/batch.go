package transport

import (
	"encoding/binary"
	"errors"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// The payload of a frameMessages is a count u32, then that many times a length u32 and
// a wire.Message. Because of the lengths, a malformed message does not prevent the
// others from being read. Each is compressed alone, so its length says nothing about the data of
// another tenant.
const (
	batchCountBytes  = 4
	messageSizeBytes = 4
	// isCompressed is a bit of the length.
	isCompressed = 1 << 31
)

var errBatch = errors.New("batch of messages is malformed")

// batch builds frames of messages. It reuses one buffer.
type batch struct {
	limits     Limits
	compressor *compressor
	buf        []byte
}

// fill builds a frame from as many leading messages as fit. taken is 0 if the first one
// alone is too large. The frame is valid until the next call.
func (b *batch) fill(msgs []wire.Message) (frame []byte, taken int) {
	if cap(b.buf) > 4*b.limits.BatchBytes {
		b.buf = nil // don't keep the memory of one huge message
	}
	buf := append(beginFrame(b.buf), make([]byte, batchCountBytes)...)
	for saved := 0; taken < len(msgs) && len(buf)+saved < b.limits.BatchBytes; taken++ {
		start := len(buf)
		buf = append(buf, make([]byte, messageSizeBytes)...)
		buf = wire.AppendMessage(buf, &msgs[taken])
		if len(buf)-frameHeaderBytes > b.limits.FrameBytesMax {
			buf = buf[:start]
			break
		}
		from, flag := start+messageSizeBytes, uint32(0)
		if shrunk, ok := b.compressor.shrink(buf, from); ok {
			buf, saved, flag = shrunk, saved+len(buf)-len(shrunk), isCompressed
		}
		binary.LittleEndian.PutUint32(buf[start:], uint32(len(buf)-from)|flag)
	}
	binary.LittleEndian.PutUint32(buf[frameHeaderBytes:], uint32(taken))
	b.buf = buf
	return sealFrame(buf, frameMessages), taken
}

// readBatch decodes a frameMessages. The messages alias payload. Malformed ones are
// left out and counted.
func readBatch(payload []byte) (msgs []wire.Message, malformed int, err error) {
	if len(payload) < batchCountBytes {
		return nil, 0, errBatch
	}
	count := binary.LittleEndian.Uint32(payload)
	payload = payload[batchCountBytes:]
	if uint64(count) > uint64(len(payload)/messageSizeBytes) {
		return nil, 0, errBatch
	}
	msgs = make([]wire.Message, 0, count)
	expandable := expandedMax
	for range count {
		var encoded []byte
		if encoded, payload, err = cutMessage(payload, &expandable); err != nil {
			return nil, 0, errBatch
		}
		if m, rest, err := wire.DecodeMessage(encoded); err != nil || len(rest) > 0 {
			malformed++
		} else {
			msgs = append(msgs, m)
		}
	}
	if len(payload) > 0 {
		return nil, 0, errBatch
	}
	return msgs, malformed, nil
}

// cutMessage returns the first message of a batch. One that is compressed counts against
// expandable.
func cutMessage(payload []byte, expandable *int) (encoded, rest []byte, err error) {
	if len(payload) < messageSizeBytes {
		return nil, nil, errBatch
	}
	length, payload := binary.LittleEndian.Uint32(payload), payload[messageSizeBytes:]
	size := int(length &^ isCompressed)
	if size > len(payload) {
		return nil, nil, errBatch
	}
	if encoded = payload[:size:size]; length&isCompressed != 0 {
		encoded, err = expand(encoded, *expandable)
		*expandable -= len(encoded)
	}
	return encoded, payload[size:], err
}
