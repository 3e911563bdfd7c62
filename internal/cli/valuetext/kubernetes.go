package valuetext

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/api/dashboard"
	"github.com/miruvor/miruvor/internal/lazy"
)

// Object is an object of Kubernetes, as that stores it: a protocol buffer in an envelope.
type Object struct {
	APIVersion, Kind string
	raw              []byte
}

// Kubernetes returns the object in a value, or false if that is none.
func Kubernetes(value []byte) (Object, bool) {
	rest, ok := bytes.CutPrefix(value, []byte("k8s\x00"))
	if !ok {
		return Object{}, false
	}
	envelope := field{bytes: rest}
	kind := envelope.inner(1)
	o := Object{string(kind.inner(1).bytes), string(kind.inner(2).bytes), envelope.inner(2).bytes}
	return o, o.Kind != ""
}

// String returns the object much as kubectl get -o yaml does.
func (o Object) String() string {
	words, known := table().kinds[o.APIVersion+" "+o.Kind]
	if !known {
		words = "metadata:0"
	}
	head := []string{"apiVersion: " + o.APIVersion, "kind: " + o.Kind}
	return strings.Join(append(head, message(o.raw, words, 0)...), "\n") + "\n"
}

// schema has a line of words for each message; protobuf.js of the dashboard describes them.
type schema struct {
	messages []string
	kinds    map[string]string
}

var table = sync.OnceValue(func() schema {
	kinds, messages, _ := strings.Cut(dashboard.Kinds(), "`\\\n")
	messages, _, _ = strings.Cut(messages, "`")
	s := schema{messages: strings.Split(messages, "\n"), kinds: map[string]string{}}
	for _, found := range regexp.MustCompile(`'(.+)': (\d+),`).FindAllStringSubmatch(kinds, -1) {
		s.kinds[found[1]], _ = s.words(found[2])
	}
	return s
})

// words returns the line of a type, or false if that is no message.
func (s schema) words(typ string) (string, bool) {
	if i, err := strconv.Atoi(typ); err == nil && i < len(s.messages) {
		return s.messages[i], true
	}
	return "", false
}

// field is a field of a message. A varint has value, and all others have bytes.
type field struct {
	number protowire.Number
	kind   protowire.Type
	value  int64
	bytes  []byte
}

// fields takes a message apart, or returns false if it is none.
func fields(b []byte) (list []field, ok bool) {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 || kind == protowire.StartGroupType {
			return nil, false
		}
		size := protowire.ConsumeFieldValue(number, kind, b[n:])
		if size < 0 {
			return nil, false
		}
		f := field{number: number, kind: kind, bytes: b[n : n+size]}
		switch kind {
		case protowire.VarintType:
			value, _ := protowire.ConsumeVarint(f.bytes)
			f.value, f.bytes = int64(value), nil
		case protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(f.bytes)
		}
		list, b = append(list, f), b[n+size:]
	}
	return list, true
}

// inner returns a field of a message, an empty one if it is missing.
func (f field) inner(number protowire.Number) field {
	list, _ := fields(f.bytes)
	for _, g := range list {
		if g.number == number {
			return g
		}
	}
	return field{number: number, kind: protowire.BytesType}
}

const depthMax = 24

var plainText = lazy.Regexp(`^[A-Za-z/][\w./-]*$`)

func isReadable(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool {
		return unicode.Is(unicode.C, r) && !strings.ContainsRune("\n\r\t", r)
	})
}

func quoted(b []byte) string {
	switch text := string(b); {
	case !isReadable(b):
		return "0x" + hex.EncodeToString(b)
	case plainText().MatchString(text) && text != "true" && text != "false" && text != "null":
		return text
	default:
		return strconv.Quote(text)
	}
}

// scalar returns a field as one value, or false if it is not of such a type.
func (f field) scalar(typ string) (string, bool) {
	switch isNumber := f.kind == protowire.VarintType; {
	case isNumber && typ == "b":
		return strconv.FormatBool(f.value != 0), true
	case isNumber:
		return strconv.FormatInt(f.value, 10), true
	case typ == "s":
		return quoted(f.bytes), true
	case typ == "t":
		return time.Unix(f.inner(1).value, f.inner(2).value).UTC().Format(time.RFC3339Nano), true
	case typ == "w" && isReadable(f.inner(1).bytes) && len(f.inner(1).bytes) > 0:
		return string(f.inner(1).bytes), true
	case typ == "w":
		return quoted(f.inner(1).bytes), true
	case typ == "e" && f.inner(1).value != 0:
		return quoted(f.inner(3).bytes), true
	case typ == "e":
		return strconv.FormatInt(f.inner(2).value, 10), true
	}
	return "", false
}

// content returns a field as one value, or else as the lines of a message. Without a type, or if
// the field does not fit it, the bytes decide.
func (f field) content(typ string, depth int) (value string, lines []string) {
	if value, ok := f.scalar(typ); ok {
		return value, nil
	}
	words, known := table().words(typ)
	_, isMessage := fields(f.bytes)
	if !known && isReadable(f.bytes) || f.kind != protowire.BytesType || depth >= depthMax ||
		!isMessage {
		return quoted(f.bytes), nil
	}
	return "{}", message(f.bytes, words, depth+1)
}

func (f field) named(name, typ string, depth int) []string {
	value, lines := f.content(typ, depth)
	if len(lines) == 0 {
		return []string{name + ": " + value}
	}
	return append([]string{name + ":"}, indented("  ", lines)...)
}

func indented(first string, lines []string) []string {
	for i := range lines {
		lines[i], first = first+lines[i], "  "
	}
	return lines
}

// message returns the lines of a message. Kubernetes stores empty text and times too: they are left
// out.
func message(b []byte, words string, depth int) (out []string) {
	known := strings.Split(words, " ")
	list, _ := fields(b)
	for i, f := range list {
		if int(f.number) > len(known) || known[f.number-1] == "" {
			out = append(out, f.named(strconv.Itoa(int(f.number)), "", depth)...)
			continue
		}
		name, shaped, _ := strings.Cut(known[f.number-1], ":")
		typ := cmp.Or(strings.TrimLeft(shaped, "*%"), "s")
		isList, isMap := strings.HasPrefix(shaped, "*"), strings.HasPrefix(shaped, "%")
		if (isList || isMap) && (i == 0 || list[i-1].number != f.number) {
			out = append(out, name+":")
		}
		_, isMessage := table().words(typ)
		switch {
		case isMap:
			entry := f.inner(2).named(quoted(f.inner(1).bytes), typ, depth)
			out = append(out, indented("  ", entry)...)
		case isList:
			value, lines := f.content(typ, depth)
			if len(lines) == 0 {
				lines = []string{value}
			}
			out = append(out, indented("- ", lines)...)
		case isMessage || f.kind != protowire.BytesType || len(f.bytes) > 0:
			out = append(out, f.named(name, typ, depth)...)
		}
	}
	return out
}
