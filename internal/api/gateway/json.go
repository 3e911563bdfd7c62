package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/lazy"
)

// boundedJSON is etcd's JSON marshaler with a size limit on each decoded message.
type boundedJSON struct {
	runtime.JSONPb
	messageBytesMax int
}

func newJSON(messageBytesMax int) *boundedJSON {
	form := runtime.JSONPb{
		MarshalOptions:   protojson.MarshalOptions{UseProtoNames: true},
		UnmarshalOptions: protojson.UnmarshalOptions{DiscardUnknown: true},
	}
	return &boundedJSON{form, messageBytesMax}
}

// NewDecoder implements runtime.Marshaler, for protobuf messages.
func (j *boundedJSON) NewDecoder(r io.Reader) runtime.Decoder {
	bounded := &boundedReader{r: r, most: j.messageBytesMax}
	bounded.counted, _ = r.(*countedBody)
	decoder := json.NewDecoder(bounded)
	return runtime.DecoderFunc(func(v any) error {
		bounded.read = 0
		var text json.RawMessage
		err := decoder.Decode(&text)
		if err == nil {
			err = j.unmarshal(text, v.(proto.Message), bounded.counted)
		}
		if bounded.counted != nil {
			bounded.counted.endMessage(bounded.read, err)
		}
		return readable(err)
	})
}

// decodeOnly decodes the first message of a body with a length, -1 if that is unknown. If the body
// is just that message, it spares the two passes in which a json.Decoder finds its end.
func (j *boundedJSON) decodeOnly(r io.Reader, length int64, into proto.Message) error {
	body, isCounted := r.(*countedBody)
	if !isCounted || length <= 0 || length > int64(j.messageBytesMax) {
		return j.NewDecoder(r).Decode(into)
	}
	text := make([]byte, length) // countBodies has reserved it
	if _, err := io.ReadFull(body, text); errors.Is(err, io.EOF) {
		return readable(io.ErrUnexpectedEOF)
	} else if err != nil {
		return readable(err)
	}
	if kvjson.HasValidStructure(text) { // protojson checks the strings
		if err := j.unmarshal(text, into, body); !errors.Is(err, proto.Error) {
			body.endMessage(len(text), err)
			return err
		}
	}
	body.ReadCloser = io.NopCloser(bytes.NewReader(text)) // the decoder allows more, and explains
	return j.NewDecoder(body).Decode(into)
}

// unmarshal decodes a message of a body, which may be nil, once there is memory for it.
func (j *boundedJSON) unmarshal(text []byte, into proto.Message, body *countedBody) error {
	if body != nil && bytes.IndexByte(text, '[') >= 0 {
		_, isTxn := into.(*pb.TxnRequest)
		held, err := body.awaitDecoded(text, isTxn)
		if err != nil {
			return err
		}
		defer held.Release()
	}
	return j.UnmarshalOptions.Unmarshal(text, into)
}

// typeMismatch matches protojson's error about a field. protojson varies the space after
// "proto:" between builds.
var typeMismatch = lazy.Regexp(
	`^proto:\s*\x{a0}?\(line (\d+):(\d+)\): invalid value for (\w+) field (\w+): (.*)$`)

// fieldTypes describes the JSON types of fields.
var fieldTypes = map[string]string{
	"bytes": "base64", "string": "a string", "bool": "true or false",
	"int64": "a whole number", "int32": "a whole number",
	"uint64": "a whole number from 0", "uint32": "a whole number from 0",
}

// readable describes an error in a message in terms of JSON, not of Go's parsers.
func readable(err error) error {
	var syntax *json.SyntaxError
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return err // which ends a stream
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the body ends in the middle of its JSON")
	case errors.As(err, &syntax):
		return fmt.Errorf("byte %d of the body is not JSON: %s", syntax.Offset,
			kvjson.SyntaxReason(syntax))
	}
	if m := typeMismatch().FindStringSubmatch(err.Error()); m != nil && fieldTypes[m[3]] != "" {
		return fmt.Errorf("%s is %s, it must be %s (line %s, column %s)",
			m[4], m[5], fieldTypes[m[3]], m[1], m[2])
	}
	return err
}

// boundedReader limits the bytes that are read for a message, and skips a leading byte order mark.
type boundedReader struct {
	r io.Reader
	// counted is r, or nil.
	counted    *countedBody
	read, most int
	begun      bool
}

// bom is the byte order mark with which some editors start a file.
var bom = []byte("\ufeff")

var errMessageTooLarge = errors.New(rpctypes.ErrorDesc(rpctypes.ErrGRPCRequestTooLarge))

// Read implements io.Reader.
func (b *boundedReader) Read(p []byte) (int, error) {
	if b.read >= b.most {
		return 0, errMessageTooLarge
	}
	if b.counted != nil {
		if err := b.counted.cover(b.read); err != nil {
			return 0, err
		}
	}
	p = p[:min(len(p), b.most-b.read)]
	n, err := b.r.Read(p)
	if !b.begun && n > 0 {
		b.begun = true
		for n < len(bom) && err == nil && n < len(p) && bytes.HasPrefix(bom, p[:n]) {
			more := 0
			more, err = b.r.Read(p[n:])
			n += more
		}
		n = copy(p, bytes.TrimPrefix(p[:n], bom))
	}
	b.read += n
	return n, err
}
