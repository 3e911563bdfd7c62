// Package pairfile reads and writes files with keys and values that people use: CSV,
// JSON, the exports of Consul and etcd, Java's properties, and lines of key=value.
//
// It owns the formats: encodings, separators, title rows, quotes. Its callers process
// the pairs. Four rules hold:
//
//  1. Values are text as it was typed: 007 stays 007, 1e3 is not a number, and
//     $HOME is not expanded.
//  2. An ambiguous file is refused, with the option that decides. One that may be a
//     dump gets a warning instead.
//  3. What a file says of a key is kept, or the file is refused.
//  4. An error names the line.
//
// The file is read as a stream; of CSV and JSON one row or object at a time is in
// memory.
package pairfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/miruvor/miruvor/internal/lazy"
)

// Pair is a key with its value.
type Pair struct {
	Key, Value []byte
	// Line is the line where it begins in the file, from 1.
	Line int
	// Spaced says that there are spaces that Options.Trim would remove.
	Spaced bool
}

var errEmptyKey = errors.New("the key is empty")

// The formats.
const (
	CSV        = "csv"
	JSON       = "json"       // one object after the other, with lines between or not, or an array
	Env        = "env"        // lines of key=value
	Properties = "properties" // as Java reads them
)

// Base64Values is a value of Options.Base64.
const Base64Values = "values"

// Options describe the file. The zero value lets Reader find out everything.
type Options struct {
	Format string
	// Encoding is the name of the encoding, if the text is not UTF-8 and has no byte order mark.
	Encoding string
	// Key and Value name a column of CSV, or a field of JSON's objects. A column can be
	// a number, from 1. Without a Value, the value is the whole row, if it has more
	// than two columns, or the whole object.
	Key, Value string
	// Separator separates the columns of CSV.
	Separator string
	// Header says whether the first row of CSV has the names of the columns: yes or no.
	Header string
	// Dotenv says whether quotes and comments after = have the meaning of a .env file,
	// and don't belong to the value: yes or no.
	Dotenv string
	// Base64 says whether JSON's objects are encoded like those of etcd or Consul: yes or no. With
	// Base64Values their keys are plain text.
	Base64 string
	// Drop names the fields or columns, besides the key and the value, that may be lost.
	Drop []string
	// Trim removes spaces around keys, values and the cells of CSV.
	Trim bool
}

// Reader returns the pairs of a file, in its order.
type Reader struct {
	// Form describes to users how the file is read, and Warning what is odd about it, if
	// anything. Both are final at the end of the file.
	Form, Warning string
	next          func() (Pair, error)
	trim          bool
}

// NewReader starts to read a file. Its name may determine the format.
func NewReader(name string, r io.Reader, o *Options) (*Reader, error) {
	in, err := decode(r, o.Encoding)
	if err != nil {
		return nil, err
	}
	sample, err := sampleOf(in)
	if err != nil {
		return nil, err
	}
	format, warning, isDump := o.Format, "", mayBeDump(sample)
	if format == "" {
		if format, warning, err = chooseFormat(name, sample, o, isDump); err != nil {
			return nil, err
		}
	}
	var reader *Reader
	switch format {
	case CSV:
		reader, err = newTable(in, sample, o)
	case JSON:
		reader = newObjects(in, o)
	case Env:
		reader = newDotenv(in, o, isDump)
	case Properties:
		reader = newProperties(in, isDump && o.Format == "")
	default:
		err = fmt.Errorf("the format is %q, it must be %s, %s, %s or %s", format, CSV, JSON, Env,
			Properties)
	}
	if err != nil {
		return nil, err
	}
	reader.trim, reader.Warning = o.Trim, warning
	return reader, nil
}

// Next returns the next pair, or io.EOF.
func (r *Reader) Next() (Pair, error) {
	pair, err := r.next()
	key, value := bytes.TrimSpace(pair.Key), bytes.TrimSpace(pair.Value)
	if r.trim {
		pair.Key, pair.Value = key, value
	} else if len(key) != len(pair.Key) || len(value) != len(pair.Value) {
		pair.Spaced = true
	}
	return pair, err
}

// sampleBytes is the size of the sample from which the format is found out.
const sampleBytes = 64 << 10

// sampleOf returns the start of a file, up to the end of a line if there is more.
func sampleOf(in *bufio.Reader) (string, error) {
	head, err := in.Peek(sampleBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	sample := string(head)
	if end := strings.LastIndexByte(sample, '\n'); len(head) == sampleBytes && end > 0 {
		sample = sample[:end+1]
	}
	if strings.TrimSpace(sample) == "" {
		return "", errors.New("the file is empty")
	}
	return sample, nil
}

var formats = map[string]string{
	".csv": CSV, ".tsv": CSV, ".tab": CSV,
	".json": JSON, ".jsonl": JSON, ".ndjson": JSON,
	".env": Env, ".properties": Properties,
}

var javaEscape = lazy.Regexp(`\\([:=]|u[[:xdigit:]]{4})`)

// chooseFormat is formatOf, but also decides between key=value and Java's properties.
func chooseFormat(name, sample string, o *Options, isDump bool) (format, warning string, _ error) {
	format, err := formatOf(name, sample, o)
	mayBeJava := format == Env && o.Dotenv == "" && javaEscape().MatchString(sample) &&
		!strings.Contains(strings.ToLower(filepath.Base(name)), ".env")
	switch {
	case format == Properties && (o.Dotenv == "yes" || o.Dotenv == "no" && isDump):
		return Env, "", nil
	case isDump && (mayBeJava || format == Properties && isUnlikeJava(sample)):
		return Env, "this is read as a dump, without escapes; --format properties reads it as " +
			"Java does", nil
	case mayBeJava:
		err = choice("format", "this has escapes of Java's properties: say which format it is")
	}
	return format, "", err
}

// formatOf finds out the format by the name, or else by the contents.
func formatOf(name, sample string, o *Options) (string, error) {
	if format := formats[strings.ToLower(filepath.Ext(name))]; format != "" {
		return format, nil
	}
	if first := strings.TrimSpace(sample)[0]; first == '{' || first == '[' {
		return JSON, nil
	}
	if o.Dotenv != "" || strings.HasPrefix(filepath.Base(name), ".env.") {
		return Env, nil
	}
	assigned, other := 0, 0
	for line := range strings.Lines(sample) {
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' {
			continue
		}
		if at := strings.IndexAny(line, "=,;\t|"); at > 0 && line[at] == '=' {
			assigned++
		} else {
			other++
		}
	}
	if assigned > 0 && other == 0 {
		return Env, nil
	}
	if _, err := separatorOf(sample); err == nil && assigned == 0 {
		return CSV, nil
	}
	return "", choice("format", "can't tell the format: say which it is")
}
