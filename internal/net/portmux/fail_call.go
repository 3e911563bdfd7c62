package portmux

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// frameBytesMax is the default size limit of an HTTP/2 frame (RFC 9113, 4.2).
const frameBytesMax = 16 << 10

// FailCall fails a gRPC client's first call with text as the error message. in reads from
// the client, starting at the preface; out writes to it. Clients show the message and
// give up, whereas they would retry after a GOAWAY.
func FailCall(in *bufio.Reader, out io.Writer, text string) error {
	if _, err := in.Discard(len(preface)); err != nil {
		return err
	}
	framer := http2.NewFramer(out, nil)
	// A client waits for the settings before its first call.
	if err := framer.WriteSettings(); err != nil {
		return err
	}
	for {
		frame, err := http2.ReadFrameHeader(in)
		switch {
		case err != nil:
			return err
		case frame.Length > frameBytesMax:
			return errors.New("portmux: a frame of HTTP/2 is too long")
		case frame.Type == http2.FrameHeaders:
			return framer.WriteHeaders(http2.HeadersFrameParam{
				StreamID: frame.StreamID, BlockFragment: grpcErrorHeaders(text),
				EndStream: true, EndHeaders: true,
			})
		}
		if _, err := in.Discard(int(frame.Length)); err != nil {
			return err
		}
	}
}

// grpcErrorHeaders returns the header block of a gRPC response without messages.
func grpcErrorHeaders(text string) []byte {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range []hpack.HeaderField{
		{Name: ":status", Value: "200"},
		{Name: "content-type", Value: "application/grpc"},
		{Name: "grpc-status", Value: "9"}, // FailedPrecondition, which clients don't retry
		{Name: "grpc-message", Value: text},
	} {
		_ = encoder.WriteField(field) // writing to a buffer can't fail
	}
	return block.Bytes()
}
