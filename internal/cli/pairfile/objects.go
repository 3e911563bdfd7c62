package pairfile

import (
	"bufio"
	"bytes"
	"cmp"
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
	reader  *Reader
	options *Options
	decoder *json.Decoder
	lines   *lineCounter
	inArray bool
	begun   bool
	ready   []Pair
	doubt   base64Doubt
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
	j.reader = &Reader{Form: form, next: j.next}
	return j.reader
}

func (j *objects) next() (Pair, error) {
	for len(j.ready) == 0 {
		if err := j.fill(); errors.Is(err, io.EOF) {
			return Pair{}, cmp.Or(j.doubt.check(), err)
		} else if err != nil {
			return Pair{}, err
		}
	}
	pair := j.ready[0]
	j.ready = j.ready[1:]
	return pair, nil
}

// fill queues the pairs of the next object, or returns io.EOF.
func (j *objects) fill() error {
	if !j.begun && j.inArray {
		if _, err := j.decoder.Token(); err != nil {
			return j.explain(err)
		}
	}
	if j.inArray && !j.decoder.More() {
		return j.endArray()
	}
	raw, line, err := j.object()
	if err != nil {
		return err
	}
	isFirst := !j.begun
	j.begun = true
	members, err := membersOf(raw)
	switch {
	case err != nil:
	case isAnswer(members) && !has(members, cmp.Or(j.options.Key, "key")):
		err = j.answer(members, line)
	default:
		err = j.queue(j.options, raw, members, line)
		if isFirst && !j.inArray && isNoKey(err) && j.options.Key == "" {
			return j.onlyObject(raw, members, line)
		}
	}
	if err != nil {
		return fmt.Errorf("line %d: %w", line, err)
	}
	return nil
}

// queue queues the pair of an object.
func (j *objects) queue(o *Options, raw json.RawMessage, members []member, line int) error {
	var pair Pair
	key, value := "key", "value"
	e, err := o.exportOf(members)
	if e != nil {
		j.reader.Form, key, value = e.form, e.key, e.value
		pair, err = e.pair(members)
	} else if err == nil {
		pair, err = o.pair(raw, members)
	}
	isWhole, isDumped := o.Key != "" && o.Value == "", has(members, "mod_revision")
	switch {
	case err != nil:
	case e != nil || o.Key+o.Value == "":
		err = o.checkMembers(members, key, value)
	case !isWhole: // the user has said which fields count
		isData := func(m member) bool { return !isOfKey(m.name) }
		rest := slices.DeleteFunc(slices.Clone(members), isData)
		err = o.checkMembers(rest, cmp.Or(o.Key, key), o.Value)
	}
	if err != nil {
		return err
	}
	if e == nil && o.Base64 == "" && !isWhole && !isDumped {
		j.doubt.add(find(members, cmp.Or(o.Value, value)))
	}
	pair.Line = line
	j.ready = append(j.ready, pair)
	return nil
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

// onlyObject queues the members of a file's only object as pairs.
func (j *objects) onlyObject(raw json.RawMessage, members []member, line int) error {
	if _, err := j.decoder.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("line %d: %w", line, noKey(members))
	}
	var counted int64
	for _, m := range members {
		line, counted = line+bytes.Count(raw[counted:m.at], []byte{'\n'}), m.at
		value, err := textOf(m.value)
		if err != nil {
			return fmt.Errorf("line %d: %q: %w", line, m.name, err)
		}
		if m.name == "" {
			return fmt.Errorf("line %d: %w", line, errEmptyKey)
		}
		j.ready = append(j.ready, Pair{Key: []byte(m.name), Value: value, Line: line})
	}
	return nil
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
func (o *Options) pair(raw json.RawMessage, members []member) (pair Pair, err error) {
	key, value := o.Key, o.Value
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
		return pair, errEmptyKey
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
		return decoded(members, name+"_base64")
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
