package pairfile

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// objects reads JSON: objects, one after the other or in an array, each with a pair. If
// the file is a single object without a key field, each of its members is a pair.
type objects struct {
	options *Options
	decoder *json.Decoder
	lines   *lineCounter
	inArray bool
	begun   bool
	ready   []Pair
}

func newObjects(in *bufio.Reader, o *Options) *Reader {
	j := &objects{options: o, lines: &lineCounter{from: in}}
	j.decoder = json.NewDecoder(j.lines)
	first, _ := in.Peek(sampleBytes)
	j.inArray = bytes.HasPrefix(bytes.TrimSpace(first), []byte{'['})
	form := "JSON, key and value are the fields of these names"
	switch {
	case o.Key != "" && o.Value != "":
		form = fmt.Sprintf("JSON, key is %q, value is %q", o.Key, o.Value)
	case o.Key != "":
		form = fmt.Sprintf("JSON, key is %q, value is the whole object", o.Key)
	}
	return &Reader{Form: form, next: j.next}
}

func (j *objects) next() (Pair, error) {
	if len(j.ready) > 0 {
		pair := j.ready[0]
		j.ready = j.ready[1:]
		return pair, nil
	}
	if !j.begun && j.inArray {
		if _, err := j.decoder.Token(); err != nil {
			return Pair{}, j.explain(err)
		}
	}
	if j.inArray && !j.decoder.More() {
		return Pair{}, j.endArray()
	}
	raw, line, err := j.object()
	if err != nil {
		return Pair{}, err
	}
	isFirst := !j.begun
	j.begun = true
	members, err := membersOf(raw)
	if err == nil {
		var pair Pair
		if pair, err = j.pair(raw, members); err == nil {
			pair.Line = line
			return pair, nil
		}
	}
	if isFirst && !j.inArray && isNoKey(err) && j.options.Key == "" {
		return j.onlyObject(raw, members, line)
	}
	return Pair{}, fmt.Errorf("line %d: %w", line, err)
}

// object reads the next object.
func (j *objects) object() (raw json.RawMessage, line int, err error) {
	if err := j.decoder.Decode(&raw); err != nil {
		return nil, 0, j.explain(err)
	}
	return raw, j.lines.at(j.decoder.InputOffset() - int64(len(raw))), nil
}

// endArray returns io.EOF, unless something follows the array.
func (j *objects) endArray() error {
	if _, err := j.decoder.Token(); err != nil {
		return j.explain(err)
	}
	if _, err := j.decoder.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("line %d: something follows the array",
			j.lines.at(j.decoder.InputOffset()))
	}
	return io.EOF
}

// onlyObject returns the members of a file's only object as pairs.
func (j *objects) onlyObject(raw json.RawMessage, members []member, line int) (Pair, error) {
	if _, err := j.decoder.Token(); !errors.Is(err, io.EOF) {
		return Pair{}, fmt.Errorf("line %d: %w", line, noKey(members))
	}
	for _, m := range members {
		value, err := textOf(m.value)
		at := line + bytes.Count(raw[:m.at], []byte{'\n'})
		if err != nil {
			return Pair{}, fmt.Errorf("line %d: %q: %w", at, m.name, err)
		}
		if m.name == "" {
			return Pair{}, fmt.Errorf("line %d: the key is empty", at)
		}
		j.ready = append(j.ready, Pair{Key: []byte(m.name), Value: value, Line: at})
	}
	return j.next()
}

// explain returns the place where the file is not valid JSON.
func (j *objects) explain(err error) error {
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, &syntax):
		return fmt.Errorf("line %d is no JSON: %w", j.lines.at(max(syntax.Offset-1, 0)), err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("line %d: the file ends in the middle of the JSON that begins here",
			j.lines.at(j.unfinished()))
	}
	return err
}

// unfinished returns the offset of the value in which the file ends.
func (j *objects) unfinished() int64 {
	rest, _ := io.ReadAll(j.decoder.Buffered())
	space := len(rest) - len(bytes.TrimLeft(rest, " \t\r\n,"))
	return j.decoder.InputOffset() + int64(space)
}

// member is a member of an object. at is the offset in it where the value ends.
type member struct {
	name  string
	value json.RawMessage
	at    int64
}

func membersOf(raw json.RawMessage) ([]member, error) {
	if raw[0] != '{' {
		return nil, fmt.Errorf("%s is not an object", shortened(string(raw)))
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	if _, err := decoder.Token(); err != nil {
		return nil, err
	}
	var members []member
	names := map[string]bool{}
	for decoder.More() {
		name, err := decoder.Token()
		if err != nil {
			return nil, err
		}
		m := member{name: name.(string)}
		if names[m.name] {
			return nil, fmt.Errorf("%q is there twice", m.name)
		}
		names[m.name] = true
		if err := decoder.Decode(&m.value); err != nil {
			return nil, err
		}
		m.at = decoder.InputOffset()
		members = append(members, m)
	}
	return members, nil
}

func noKey(members []member) error {
	var names []string
	for _, m := range members {
		names = append(names, m.name)
	}
	return choice("key", "there is no key: the fields are %s, say which one it is", listed(names))
}

func isNoKey(err error) bool {
	c, ok := errors.AsType[*Choice](err)
	return ok && c.Option == "key"
}

func find(members []member, name string) json.RawMessage {
	i := slices.IndexFunc(members, func(m member) bool { return m.name == name })
	if i < 0 {
		return nil
	}
	return members[i].value
}

// pair returns the key and the value of an object.
func (j *objects) pair(raw json.RawMessage, members []member) (pair Pair, err error) {
	key, value := j.options.Key, j.options.Value
	if key == "" {
		key = "key"
		if value == "" {
			value = "value"
		}
	}
	if pair.Key, err = bytesOf(members, key); err != nil {
		return pair, err
	}
	if pair.Key == nil {
		return pair, noKey(members)
	}
	if len(pair.Key) == 0 {
		return pair, errors.New("the key is empty")
	}
	if value == "" {
		pair.Value = bytes.Clone(raw)
		return pair, nil
	}
	if pair.Value, err = bytesOf(members, value); err == nil && pair.Value == nil {
		err = fmt.Errorf("there is no %q", value)
	}
	return pair, err
}

// bytesOf returns the text of a field, or the decoded bytes of the field with the
// suffix _base64.
func bytesOf(members []member, name string) ([]byte, error) {
	raw, encoded := find(members, name), find(members, name+"_base64")
	if raw == nil && encoded == nil {
		return nil, nil
	}
	if raw == nil {
		var text string
		if err := json.Unmarshal(encoded, &text); err != nil {
			return nil, fmt.Errorf("%s_base64 is no string", name)
		}
		data, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return nil, fmt.Errorf("%s_base64: %w", name, err)
		}
		return append([]byte{}, data...), nil
	}
	text, err := textOf(raw)
	if err != nil {
		return nil, fmt.Errorf("%q: %w", name, err)
	}
	return text, nil
}

// textOf returns a string without its quotes, or any other value as it was typed.
func textOf(raw json.RawMessage) ([]byte, error) {
	if string(raw) == "null" {
		return nil, errors.New("it is null")
	}
	if raw[0] != '"' {
		return bytes.Clone(raw), nil
	}
	var text string
	if err := json.Unmarshal(raw, &text); err != nil {
		return nil, err
	}
	const replaced = "\ufffd" // replaces invalid characters
	if strings.Contains(text, replaced) && !bytes.Contains(raw, []byte(replaced)) &&
		!bytes.Contains(bytes.ToLower(raw), []byte(`\ufffd`)) {
		return nil, errors.New("it is not valid text; bytes go into a field with _base64 " +
			"behind its name")
	}
	return append([]byte{}, text...), nil
}

// lineCounter finds the line of an offset in the data read through it.
type lineCounter struct {
	from   io.Reader
	offset int64
	ends   []int64 // ends of lines after the last requested offset
	passed int     // number of lines before these
}

// Read implements io.Reader.
func (l *lineCounter) Read(p []byte) (int, error) {
	n, err := l.from.Read(p)
	for i, c := range p[:n] {
		if c == '\n' {
			l.ends = append(l.ends, l.offset+int64(i))
		}
	}
	l.offset += int64(n)
	return n, err
}

// at returns the line of an offset, from 1. Offsets must not decrease.
func (l *lineCounter) at(offset int64) int {
	n := 0
	for n < len(l.ends) && l.ends[n] < offset {
		n++
	}
	l.ends, l.passed = l.ends[n:], l.passed+n
	return l.passed + 1
}
