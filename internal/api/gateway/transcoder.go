package gateway

import (
	"bufio"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"math/bits"
	"strconv"
	"sync"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// transcoder writes what protojson would, while it reads a message's encoding. It relies on what
// holds for etcd's responses: fields come in the order of their declaration, defaults are left out,
// and only messages, bytes and strings are repeated.
type transcoder struct {
	out      *bufio.Writer
	nextPart func() ([]byte, bool)
	// part is the unread rest of the current one. read counts the bytes before it.
	part []byte
	read int
	// joined holds bytes from several parts.
	joined []byte
	err    error
}

// A transcoder's buffer has a power of two of bytes. Pooling them by size keeps a client that does
// not read from holding much more than its response.
const bufferBitsMin, bufferBitsMax = 11, 17

var buffers [bufferBitsMax + 1]sync.Pool

// writeJSON writes an encoded message of a size as JSON, between two texts.
func writeJSON(
	w io.Writer, before string, desc protoreflect.MessageDescriptor, size int,
	nextPart func() ([]byte, bool), after string,
) error {
	power := min(max(bits.Len(uint(size+size/2)), bufferBitsMin), bufferBitsMax)
	out, ok := buffers[power].Get().(*bufio.Writer)
	if !ok {
		out = bufio.NewWriterSize(nil, 1<<power)
	}
	out.Reset(w)
	t := transcoder{out: out, nextPart: nextPart}
	t.text(before)
	t.message(desc, size)
	t.text(after)
	if t.err == nil {
		t.err = out.Flush()
	}
	out.Reset(nil)
	buffers[power].Put(out)
	return t.err
}

func (t *transcoder) message(desc protoreflect.MessageDescriptor, size int) {
	var last protoreflect.FieldDescriptor
	fields, comma := desc.Fields(), ""
	t.text("{")
	for end := t.read + size; t.read < end && t.err == nil; comma = "," {
		number, _ := protowire.DecodeTag(t.varint())
		field := fields.ByNumber(number)
		if field == nil {
			t.err = cmp.Or(t.err, fmt.Errorf("%s has no field %d", desc.FullName(), number))
			return
		}
		if field != last {
			t.ifList(last, "]")
		}
		if t.text(comma); field != last {
			t.text(`"`)
			t.text(string(field.Name()))
			t.text(`":`)
			t.ifList(field, "[")
		}
		t.value(field, t.varint())
		last = field
	}
	t.ifList(last, "]")
	t.text("}")
}

func (t *transcoder) ifList(field protoreflect.FieldDescriptor, text string) {
	if field != nil && field.IsList() {
		t.text(text)
	}
}

// value writes the value of a field. n is that value, or the number of its bytes.
func (t *transcoder) value(field protoreflect.FieldDescriptor, n uint64) {
	b := t.out.AvailableBuffer()
	switch field.Kind() {
	case protoreflect.MessageKind:
		t.message(field.Message(), int(n))
	case protoreflect.BytesKind:
		t.base64(int(n))
	case protoreflect.StringKind:
		quoted, err := protojson.Marshal(wrapperspb.String(string(t.take(int(n)))))
		b, t.err = quoted, cmp.Or(t.err, err)
	case protoreflect.BoolKind:
		b = strconv.AppendBool(b, n != 0)
	case protoreflect.Int64Kind:
		b = append(strconv.AppendInt(append(b, '"'), int64(n), 10), '"')
	case protoreflect.Uint64Kind:
		b = append(strconv.AppendUint(append(b, '"'), n, 10), '"')
	case protoreflect.EnumKind:
		if v := field.Enum().Values().ByNumber(protoreflect.EnumNumber(n)); v != nil {
			b = strconv.AppendQuote(b, string(v.Name()))
			break
		}
		fallthrough
	default:
		b = strconv.AppendInt(b, int64(n), 10)
	}
	t.write(b)
}

// base64 encodes the next n bytes straight into the buffer, in groups of three.
func (t *transcoder) base64(n int) {
	t.text(`"`)
	for n > 0 && t.err == nil {
		groups := max(min(t.out.Available()/4, len(t.part)/3), 1)
		plain := t.take(min(n, 3*groups))
		t.write(base64.StdEncoding.AppendEncode(t.out.AvailableBuffer(), plain))
		n -= len(plain)
	}
	t.text(`"`)
}

// text and write add nothing after an error, or a part of a message could pass for the whole.
func (t *transcoder) text(s string) {
	if t.err == nil {
		_, t.err = t.out.WriteString(s)
	}
}

func (t *transcoder) write(b []byte) {
	if t.err == nil {
		_, t.err = t.out.Write(b)
	}
}

// take returns the next n bytes, which are valid until the next call. After an error there are
// fewer.
func (t *transcoder) take(n int) []byte {
	t.read += n
	t.joined = t.joined[:0]
	for ok := true; n > len(t.part); {
		t.joined, n = append(t.joined, t.part...), n-len(t.part)
		if t.part, ok = t.nextPart(); !ok {
			t.err = io.ErrUnexpectedEOF
			return nil
		}
	}
	taken := t.part[:n]
	if t.part = t.part[n:]; len(t.joined) > 0 {
		t.joined = append(t.joined, taken...)
		return t.joined
	}
	return taken
}

func (t *transcoder) varint() (n uint64) {
	for i := range binary.MaxVarintLen64 {
		b := t.take(1)
		if b == nil {
			return 0
		}
		if n |= uint64(b[0]&0x7f) << (7 * i); b[0] < 0x80 {
			break
		}
	}
	return n
}
