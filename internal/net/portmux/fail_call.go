package portmux

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
)

// Frames of HTTP/2 (RFC 9113, 4.1 and 6).
const (
	http2HeaderBytes             = 9
	http2Headers, http2Settings  = 1, 4
	http2EndStream, http2EndHead = 1, 4
	http2FrameBytesMax           = 16 << 10
	failedPrecondition           = "9" // of gRPC's codes: clients don't retry
)

// FailCall fails a gRPC client's first call with text as the error message. in reads from
// the client, starting at the preface; out writes to it. Clients show the message and
// give up, whereas they would retry after a GOAWAY.
func FailCall(in *bufio.Reader, out io.Writer, text string) error {
	if _, err := in.Discard(len(preface)); err != nil {
		return err
	}
	// A client waits for the settings before its first call.
	if _, err := out.Write(http2Frame(http2Settings, 0, 0, nil)); err != nil {
		return err
	}
	for {
		header, err := in.Peek(http2HeaderBytes)
		if err != nil {
			return err
		}
		size := int(header[0])<<16 | int(header[1])<<8 | int(header[2])
		kind, stream := header[3], binary.BigEndian.Uint32(header[5:])
		if size > http2FrameBytesMax {
			return errors.New("portmux: a frame of HTTP/2 is too long")
		}
		if kind == http2Headers {
			_, err := out.Write(http2Frame(http2Headers, http2EndStream|http2EndHead, stream,
				grpcErrorHeaders(text)))
			return err
		}
		if _, err := in.Discard(http2HeaderBytes + size); err != nil {
			return err
		}
	}
}

func http2Frame(kind, flags byte, stream uint32, payload []byte) []byte {
	n := len(payload)
	frame := []byte{byte(n >> 16), byte(n >> 8), byte(n), kind, flags}
	return append(binary.BigEndian.AppendUint32(frame, stream), payload...)
}

// grpcErrorHeaders returns the header block of a gRPC response without messages, as
// HPACK literals (RFC 7541, 6.2.2).
func grpcErrorHeaders(text string) []byte {
	const status200 = 0x88 // entry 8 of the static table
	head := []byte{status200}
	for _, field := range [][2]string{
		{"content-type", "application/grpc"},
		{"grpc-status", failedPrecondition},
		{"grpc-message", text},
	} {
		head = append(head, 0)
		for _, s := range field {
			head = append(appendStringSize(head, len(s)), s...)
		}
	}
	return head
}

// appendStringSize appends a number with a prefix of 7 bits (RFC 7541, 5.1).
func appendStringSize(buf []byte, size int) []byte {
	const prefixMax = 127
	if size < prefixMax {
		return append(buf, byte(size))
	}
	return binary.AppendUvarint(append(buf, prefixMax), uint64(size-prefixMax))
}
