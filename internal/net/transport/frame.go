package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Connections carry frames:
//
//	length u32 | checksum u32 | kind u8 | payload
//
// Numbers are little-endian, length is the length of the payload, and the checksum
// (CRC-32C) covers kind and payload.
const frameHeaderBytes = 9

// payloadStepBytes is the most that is allocated on the strength of a frame's declared
// length. Longer payloads grow, by copying, as they arrive. It holds a full batch that
// ends with the largest typical log entry.
const payloadStepBytes = 4 << 20

type frameKind uint8

const (
	frameHello          frameKind = 1 // see handshake.go
	frameRefusal        frameKind = 2 // the reason as text; then the sender closes
	frameAgreed         frameKind = 3 // empty; see sendAgreed
	frameIdle           frameKind = 4 // a keepalive; empty, or receivingPayload
	frameMessages       frameKind = 5 // see batch.go
	frameSnapshotHeader frameKind = 6 // wire.SnapshotHeader
	frameSnapshotChunk  frameKind = 7 // see chunk.go
	frameSnapshotEnd    frameKind = 8 // a tally
	frameSnapshotAbort  frameKind = 9 // why the sender gives up, as text
	// frameSnapshotResult is the receiver's answer: empty if it has the snapshot, or an
	// error as text.
	frameSnapshotResult  frameKind = 10
	frameJoined          frameKind = 11 // see join.go
	frameReport          frameKind = 12 // see AskForReport
	frameTakeover        frameKind = 13 // see AskAboutTakeover
	frameCompressedChunk frameKind = 14 // a frameSnapshotChunk that is compressed
)

// errFrame is returned for invalid frames.
var (
	errFrame    = errors.New("malformed frame")
	errChecksum = fmt.Errorf("%w: wrong checksum", errFrame)
	castagnoli  = crc32.MakeTable(crc32.Castagnoli)
)

// beginFrame starts a frame in buf, which it overwrites. The caller appends the
// payload.
func beginFrame(buf []byte) []byte {
	return append(buf[:0], make([]byte, frameHeaderBytes)...)
}

// sealFrame fills in the header of a frame that beginFrame began.
func sealFrame(frame []byte, kind frameKind) []byte {
	frame[8] = byte(kind)
	binary.LittleEndian.PutUint32(frame, uint32(len(frame)-frameHeaderBytes))
	binary.LittleEndian.PutUint32(frame[4:], crc32.Checksum(frame[8:], castagnoli))
	return frame
}

// newFrame returns a complete frame.
func newFrame[T []byte | string](kind frameKind, payload T) []byte {
	return sealFrame(append(beginFrame(nil), payload...), kind)
}

// readFrame reads one frame whose payload is at most payloadMax bytes. The caller owns
// the payload. If r ends between two frames, it returns io.EOF.
func readFrame(r io.Reader, payloadMax int) (frameKind, []byte, error) {
	var header [frameHeaderBytes]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	size := binary.LittleEndian.Uint32(header[:])
	if uint64(size) > uint64(payloadMax) {
		return 0, nil, fmt.Errorf("%w: %d bytes, the maximum is %d",
			errFrame, size, payloadMax)
	}
	payload, err := readPayload(r, int(size))
	if err != nil {
		return 0, nil, err
	}
	sum := crc32.Update(crc32.Checksum(header[8:], castagnoli), castagnoli, payload)
	if sum != binary.LittleEndian.Uint32(header[4:]) {
		return 0, nil, errChecksum
	}
	return frameKind(header[8]), payload, nil
}

func readPayload(r io.Reader, size int) ([]byte, error) {
	payload := make([]byte, min(size, payloadStepBytes))
	for done := 0; done < size; {
		if done == len(payload) {
			payload = append(payload, make([]byte, min(size-done, 8*done))...)
		}
		n, err := io.ReadFull(r, payload[done:])
		if err != nil {
			return nil, noEOF(err)
		}
		done += n
	}
	return payload, nil
}

// noEOF turns io.EOF into io.ErrUnexpectedEOF, for an end in the middle of a frame.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
