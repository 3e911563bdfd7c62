package grpcserver

import (
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/metadata"
)

// Bounds of a request's header.
const (
	// headerBytesMax bounds a header, counted as in HTTP/2. A URL may hold two long keys.
	headerBytesMax    = 512 << 10
	fieldOverhead     = 32
	headerTableBytes  = 4096
	timeoutDigitsMax  = 8
	contentTypePrefix = "application/grpc"
)

// requestHeader collects the fields of a header. Each connection reuses one.
type requestHeader struct {
	method, scheme, path, contentType, encoding string
	authority, host, timeoutText                string
	timeout                                     time.Duration
	// fields become the metadata of the call.
	fields []hpack.HeaderField
	// bytes is the size of the header, bytesMax its limit.
	bytes, bytesMax int
	// hasRegular is set by the first field that is not a pseudo-header. tooLong is set
	// once the header exceeds bytesMax.
	hasRegular, tooLong bool
	// malformed is a violation of HTTP/2's rules, grpcProblem one of gRPC's; "" is no
	// error.
	malformed, grpcProblem string
}

// reset prepares for a header of a compressed size. Only repeated fields can exceed the limit that
// follows from it: with them, a few bytes could fill much memory.
func (h *requestHeader) reset(blockBytes int) {
	bytesMax := min(2*blockBytes+8*headerTableBytes, headerBytesMax)
	*h = requestHeader{fields: h.fields[:0], bytesMax: bytesMax}
}

// add adds a field.
func (h *requestHeader) add(f hpack.HeaderField) {
	if h.bytes += len(f.Name) + len(f.Value) + fieldOverhead; h.bytes > h.bytesMax {
		h.tooLong = true
		return
	}
	if strings.HasPrefix(f.Name, ":") {
		h.addPseudo(f)
		return
	}
	h.hasRegular = true
	if !isFieldName(f.Name) || !httpguts.ValidHeaderFieldValue(f.Value) {
		h.malformed = "the field " + strconv.Quote(f.Name) + " is not allowed"
	}
	switch f.Name {
	case "connection", "proxy-connection", "keep-alive", "transfer-encoding", "upgrade":
		h.malformed = f.Name + " is not of HTTP/2"
	case "te":
		if f.Value != "trailers" {
			h.malformed = "te is not trailers"
		}
	case "host":
		h.host = f.Value
	case "grpc-accept-encoding":
	case "grpc-encoding":
		h.encoding = f.Value
	case "grpc-timeout":
		h.addTimeout(f.Value)
	case "content-type":
		h.contentType = f.Value
		h.fields = append(h.fields, f)
	default:
		h.fields = append(h.fields, f)
	}
}

// addPseudo adds a pseudo-header field, such as :path.
func (h *requestHeader) addPseudo(f hpack.HeaderField) {
	var into *string
	switch f.Name {
	case ":method":
		into = &h.method
	case ":scheme":
		into = &h.scheme
	case ":path":
		into = &h.path
	case ":authority":
		into = &h.authority
		h.fields = append(h.fields, f)
	}
	if into == nil || *into != "" || h.hasRegular {
		h.malformed = f.Name + " is unknown, there twice, or late"
		return
	}
	*into = f.Value
}

func (h *requestHeader) addTimeout(value string) {
	var ok bool
	if h.timeout, ok = parseTimeout(value); !ok {
		h.grpcProblem = "grpc-timeout is malformed: " + strconv.Quote(value)
	}
	h.timeoutText = value
}

// finish is called after the last field.
func (h *requestHeader) finish() {
	if h.method == "" || h.scheme == "" || h.path == "" {
		h.malformed = ":method, :scheme or :path is missing"
	}
	if h.authority == "" && h.host != "" {
		h.fields = append(h.fields, hpack.HeaderField{Name: ":authority", Value: h.host})
	}
}

// isFieldName reports whether a name is allowed. Capital letters are not.
func isFieldName(name string) bool {
	for _, r := range name {
		if !httpguts.IsTokenRune(r) || 'A' <= r && r <= 'Z' {
			return false
		}
	}
	return name != ""
}

// isGRPC reports whether the content type is gRPC's.
func (h *requestHeader) isGRPC() bool {
	rest, ok := strings.CutPrefix(h.contentType, contentTypePrefix)
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

var timeoutUnits = map[byte]time.Duration{
	'H': time.Hour, 'M': time.Minute, 'S': time.Second,
	'm': time.Millisecond, 'u': time.Microsecond, 'n': time.Nanosecond,
}

// parseTimeout reads up to eight digits and a unit. It saturates at the largest time.Duration.
func parseTimeout(s string) (time.Duration, bool) {
	if len(s) < 2 || len(s) > timeoutDigitsMax+1 {
		return 0, false
	}
	unit, ok := timeoutUnits[s[len(s)-1]]
	if !ok {
		return 0, false
	}
	n := time.Duration(0)
	for _, c := range []byte(s[:len(s)-1]) {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + time.Duration(c-'0')
	}
	if limit := time.Duration(1<<63 - 1); n > limit/unit {
		return limit, true
	}
	return n * unit, true
}

// metadataOf converts fields to metadata. It decodes values of names that end with
// -bin, and leaves out those that it can't decode.
func metadataOf(fields []hpack.HeaderField) metadata.MD {
	md := make(metadata.MD, len(fields))
	for _, f := range fields {
		if !strings.HasSuffix(f.Name, "-bin") {
			md[f.Name] = append(md[f.Name], f.Value)
			continue
		}
		for value := range strings.SplitSeq(f.Value, ",") {
			if raw, err := decodeBinary(value); err == nil {
				md[f.Name] = append(md[f.Name], string(raw))
			}
		}
	}
	return md
}

// decodeBinary decodes base64 with or without padding.
func decodeBinary(s string) ([]byte, error) {
	return base64.RawStdEncoding.DecodeString(strings.TrimRight(s, "="))
}
