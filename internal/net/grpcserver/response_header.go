package grpcserver

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// appendField appends a field as a literal without indexing (RFC 7541, 6.2.2).
func appendField(b []byte, name, value string) []byte {
	b = append(b, 0)
	b = appendString(b, name)
	return appendString(b, value)
}

// appendString appends a string literal without Huffman coding (RFC 7541, 5.2).
func appendString(b []byte, s string) []byte {
	const prefix = 1<<7 - 1
	n := len(s)
	if n < prefix {
		return append(append(b, byte(n)), s...)
	}
	return append(binary.AppendUvarint(append(b, prefix), uint64(n-prefix)), s...)
}

// appendMetadata appends metadata that a handler has set.
func appendMetadata(b []byte, md metadata.MD) []byte {
	for name, values := range md {
		if strings.HasPrefix(name, ":") || strings.HasPrefix(name, "grpc-") {
			continue // reserved
		}
		for _, value := range values {
			if strings.HasSuffix(name, "-bin") {
				value = base64.RawStdEncoding.EncodeToString([]byte(value))
			}
			b = appendField(b, name, value)
		}
	}
	return b
}

// Header blocks of most responses.
var (
	// okHeaders has :status 200, index 8 of the static table, and content-type, whose
	// name has index 31.
	okHeaders = appendString([]byte{0x80 | 8, 0x0f, 31 - 15}, "application/grpc")
	// okTrailers has the status of a successful call.
	okTrailers = appendField(nil, "grpc-status", "0")
)

// appendTrailers appends a status.
func appendTrailers(b []byte, st *status.Status) []byte {
	if st.Code() == codes.OK {
		return append(b, okTrailers...)
	}
	b = appendField(b, "grpc-status", strconv.Itoa(int(st.Code())))
	b = appendField(b, "grpc-message", encodeText(st.Message()))
	if p := st.Proto(); len(p.GetDetails()) > 0 {
		if raw, err := proto.Marshal(p); err == nil {
			b = appendField(b, "grpc-status-details-bin", base64.RawStdEncoding.EncodeToString(raw))
		}
	}
	return b
}

// encodeText percent-encodes '%' and every byte that is not printable ASCII.
func encodeText(s string) string {
	var b strings.Builder
	b.Grow(len(s))
	for _, c := range []byte(s) {
		if c >= ' ' && c <= '~' && c != '%' {
			b.WriteByte(c)
		} else {
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// statusOf converts the error of a handler.
func statusOf(err error) *status.Status {
	if err == nil {
		return nil
	}
	if st, ok := status.FromError(err); ok {
		return st
	}
	return status.FromContextError(err) // codes.Unknown unless it is a context error
}
