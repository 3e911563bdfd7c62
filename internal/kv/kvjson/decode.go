package kvjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// Decode strictly decodes one JSON value into a struct pointer. It returns kv.ErrInvalid
// for anything that decoding would silently drop or change. It accepts a byte order mark,
// also that of UTF-16.
func Decode(body []byte, into any) error {
	body, err := notation.Text(body)
	if err != nil {
		return kv.Invalid("the body is not valid UTF-8; send bytes in a _base64 field")
	}
	if at := loneSurrogate(body); at >= 0 {
		return kv.Invalid("byte %d of the body begins half a surrogate pair, "+
			"which stands for no character; send bytes in a _base64 field", at)
	}
	end, err := decodeStrictly(body, into)
	var kind *json.UnmarshalTypeError
	if errors.As(err, &kind) {
		if plain := normalizeIntegers(body[:end]); plain != nil {
			body = append(plain, body[end:]...)
			reflect.ValueOf(into).Elem().SetZero()
			end, err = decodeStrictly(body, into)
		}
	}
	if err != nil {
		return explainError(body, into, err)
	}
	if string(bytes.TrimSpace(body)) == "null" {
		return kv.Invalid("the body is null, it must be %s", wanted(reflect.TypeOf(into).Elem()))
	}
	if len(bytes.TrimSpace(body[end:])) > 0 {
		return kv.Invalid("the body goes on after byte %d, where its value ends", end)
	}
	if at := findDuplicateField(body); at >= 0 {
		return kv.Invalid("%s: %s is given twice in one object", place(body, at),
			shown(body[at:stringEnd(body, at)]))
	}
	return nil
}

// decodeStrictly decodes the first value of body, and returns where that ends.
func decodeStrictly(body []byte, into any) (int64, error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	return decoder.InputOffset(), err
}

// place formats an offset for an error message: as a line number if body has several lines.
func place(body []byte, offset int) string {
	if bytes.IndexByte(bytes.TrimSpace(body), '\n') >= 0 {
		return "line " + strconv.Itoa(notation.Line(body, offset))
	}
	return "byte " + strconv.Itoa(offset+1) + " of the body"
}

// explainError describes the error in terms of JSON, not of Go.
func explainError(body []byte, into any, err error) error {
	var syntax *json.SyntaxError
	var kind *json.UnmarshalTypeError
	switch {
	case errors.Is(err, kv.ErrInvalid):
		return err
	case errors.Is(err, io.EOF):
		return kv.Invalid("the body is empty, JSON is expected")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return kv.Invalid("the body ends in the middle of its JSON")
	case errors.As(err, &syntax):
		return malformed(body, syntax)
	case errors.As(err, &kind):
		return typeMismatch(body, kind)
	}
	if unknown := unknownField(body, reflect.TypeOf(into)); unknown != nil {
		return unknown
	}
	return kv.Invalid("%s", strings.TrimPrefix(err.Error(), "json: "))
}

// malformed explains a syntax error and its position, pointing out lookalike characters.
func malformed(body []byte, err *json.SyntaxError) error {
	at := max(int(err.Offset)-1, 0)
	r, _ := utf8.DecodeRune(body[at:])
	if what := notation.Lookalike(r); what != "" {
		return kv.Invalid("%s is not JSON: %s", place(body, at), what)
	}
	advice := jsonAdvice[r]
	if r == '}' || r == ']' {
		before := bytes.TrimRight(body[:at], " \t\r\n")
		if bytes.HasSuffix(before, []byte{','}) {
			advice = "the comma before this " + string(r) + " is one too many"
		}
	}
	if advice != "" && strings.Contains(err.Error(), "looking for beginning") {
		return kv.Invalid("%s is not JSON: %s", place(body, at), advice)
	}
	return kv.Invalid("%s is not JSON: %s", place(body, at), SyntaxReason(err))
}

// jsonAdvice has hints for common mistakes, by the unexpected character.
var jsonAdvice = map[rune]string{
	'/':  "JSON has no comments",
	'#':  "JSON has no comments",
	'\'': "JSON has double quotes only",
	'`':  "remove the line with ``` around it",
}

// loneSurrogate returns the offset of an unpaired surrogate escape such as \ud800, or -1.
// Decoders replace it with U+FFFD, which would change a key.
func loneSurrogate(body []byte) int {
	for i := bytes.IndexByte(body, '\\'); i >= 0 && i+1 < len(body); i++ {
		if body[i] != '\\' {
			continue
		}
		unit := escapedUnit(body[i:])
		switch {
		case unit < 0:
			i++ // another escape, two bytes long
		case unit >= 0xdc00 && unit <= 0xdfff:
			return i
		case unit >= 0xd800 && unit <= 0xdbff:
			if low := escapedUnit(body[i+6:]); low < 0xdc00 || low > 0xdfff {
				return i
			}
			i += 11
		default:
			i += 5
		}
	}
	return -1
}

// escapedUnit is the UTF-16 unit of the \uXXXX that b begins with, or -1.
func escapedUnit(b []byte) int {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	unit, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return -1
	}
	return int(unit)
}
