package pairfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// read returns the pairs as lines of "line key=value".
func read(name, text string, o Options) (string, error) {
	r, err := NewReader(name, strings.NewReader(text), &o)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	for {
		pair, err := r.Next()
		if errors.Is(err, io.EOF) {
			return b.String(), nil
		}
		if err != nil {
			return b.String(), err
		}
		fmt.Fprintf(&b, "%s%s=%s\n", strings.Repeat("|", pair.Line), pair.Key, pair.Value)
	}
}

type example struct {
	title, name, text string
	options           Options
	want              string // as read returns it
	refused           string // part of the error
}

func (e *example) run(t *testing.T) {
	t.Helper()
	got, err := read(e.name, e.text, e.options)
	switch {
	case e.refused == "" && err != nil:
		t.Errorf("%s: %v", e.title, err)
	case e.refused != "" && (err == nil || !strings.Contains(err.Error(), e.refused)):
		t.Errorf("%s: got %q and %v, want the error %q", e.title, got, err, e.refused)
	case e.refused == "" && got != e.want:
		t.Errorf("%s: got\n%swant\n%s", e.title, got, e.want)
	}
}

// The pairs of most tables, without names of the columns and with them.
const (
	two   = "|a/1=x\n||a/2=007\n"
	named = "||a/1=x\n|||a/2=007\n"
)

var tables = []example{
	{title: "without names", name: "f.csv", text: "a/1,x\na/2,007\n", want: two},
	{title: "semicolons", name: "f.csv", text: "a/1;x\na/2;007\n", want: two},
	{title: "tabs", name: "f.tsv", text: "a/1\tx\na/2\t007\n", want: two},
	{title: "no last line feed", name: "f.csv", text: "a/1,x\na/2,007", want: two},
	{title: "Windows' line ends", name: "f.csv", text: "a/1,x\r\na/2,007\r\n", want: two},
	{title: "old line ends", name: "f.csv", text: "a/1,x\ra/2,007\r", want: two},
	{
		title: "a byte order mark", name: "f.csv", text: "\ufeffkey,value\na/1,x\na/2,007\n",
		want: named,
	},
	{title: "Excel's first line", name: "f.csv", text: "sep=;\na/1;x\na/2;007\n", want: named},
	{title: "found out", name: "f.txt", text: "a/1,x\na/2,007\n", want: two},
	{title: "names", name: "f.csv", text: "Key,Value\na/1,x\na/2,007\n", want: named},
	{
		title: "names in another order", name: "f.csv", text: "value , key\nx,a/1\n007,a/2\n",
		want: named,
	},
	{
		title: "titles and empty rows", name: "f.csv",
		text:    "Stock,,\n,,\nid,price,note\na/1,x,\n,,\na/2,007,n\n",
		options: Options{Key: "id", Value: "price"},
		want:    "||||a/1=x\n||||||a/2=007\n",
	},
	{
		title: "the whole row", name: "f.csv", text: "id,name,city\n1,Ann,\"Bonn \"\"a\"\"\"\n",
		options: Options{Key: "id"}, want: `||1={"id":"1","name":"Ann","city":"Bonn \"a\""}` + "\n",
	},
	{
		title: "numbers of columns", name: "f.csv", text: "7,x,a/1\n8,007,a/2\n",
		options: Options{Key: "3", Value: "2", Header: "no"}, want: two,
	},
	{title: "an empty value", name: "f.csv", text: "a/1,x\nb/1,\n", want: "|a/1=x\n||b/1=\n"},
	{
		title: "lines in a value", name: "f.csv", text: "a/1,\"x\ny\"\na/2,z\n",
		want: "|a/1=x\ny\n|||a/2=z\n",
	},
	{
		title: "spaces stay", name: "f.csv", text: "a/1, x \nb/2,y\n",
		want: "|a/1= x \n||b/2=y\n",
	},
	{
		title: "spaces in a whole row", name: "f.csv", text: "id, name\n1, x\n",
		options: Options{Key: "id", Header: "yes", Trim: true}, want: "||1=x\n",
	},
	{
		title: "spaces in whole rows", name: "f.csv", text: "id, name, city\n1, x, y \n",
		options: Options{Key: "id", Trim: true},
		want:    `||1={"id":"1","name":"x","city":"y"}` + "\n",
	},
	{
		title: "quotes after Excel's first line", name: "f.csv", text: "sep=;\na;1\nb;x\"y\n",
		refused: "line 3: a value that has quotes",
	},
	{
		title: "text for spreadsheets", name: "f.csv", text: "a/1,'=1+1\na/2,-5\n",
		want: "|a/1==1+1\n||a/2=-5\n",
	},
	{title: "one row", name: "f.csv", text: "greeting,hello\n", want: "|greeting=hello\n"},
	{
		title: "perhaps a header", name: "f.csv", text: "id,name\na,b\n",
		refused: `"id", "name" may be the names`,
	},
	{
		title: "no header", name: "f.csv", text: "id,name\na,b\n", options: Options{Header: "no"},
		want: "|id=name\n||a=b\n",
	},
	{
		title: "a header", name: "f.csv", text: "id,name\na,b\n", options: Options{Header: "yes"},
		want: "||a=b\n",
	},
	{
		title: "many columns", name: "f.csv", text: "id,name,city\n1,2,3\n",
		refused: "say which one is the key",
	},
	{
		title: "an unknown name", name: "f.csv", text: "id,name\n1,2\n",
		options: Options{Key: "nr"}, refused: `no column is called "nr"`,
	},
	{
		title: "a name twice", name: "f.csv", text: "id,id\n1,2\n", options: Options{Key: "id"},
		refused: "two columns",
	},
	{title: "one column", name: "f.csv", text: "a\nb\n", refused: "only one column"},
	{title: "two separators", name: "f.csv", text: "a1;1,5\na2;2,5\n", refused: "in two ways"},
	{
		title: "a given one", name: "f.csv", text: "a1;1,5\na2;2,5\n",
		options: Options{Separator: ";"},
		want:    "|a1=1,5\n||a2=2,5\n",
	},
	{
		title: "a value without quotes", name: "f.csv", text: "a1,1\na2,2\na3,3,5\n",
		refused: "line 3: it has 3 columns instead of 2",
	},
	{
		title: "an empty key", name: "f.csv", text: "a1,1\n,2\n",
		refused: "line 2: the key is empty",
	},
	{
		title: "a title without names", name: "f.csv", text: "Stock\na1,1\na2,2\n",
		refused: "line 1: there is no column 2",
	},
	{
		title: "quotes inside", name: "f.csv", text: "a1,1\na2,say \"x\"\n",
		refused: "line 2: a value that has quotes",
	},
	{
		title: "quotes that do not end", name: "f.csv", text: "a1,1\na2,\"x\n",
		refused: "line 2: the quotes that begin here",
	},
	{title: "not UTF-8", name: "f.csv", text: "a1,1\na2,M\xfcller\n", refused: "line 2: "},
	{
		title: "a spreadsheet", name: "f.csv", text: "PK\x03\x04...",
		refused: "save the table as CSV",
	},
	{title: "nothing", name: "f.csv", text: " \n", refused: "empty"},
}

func TestTables(t *testing.T) {
	for _, e := range tables {
		e.run(t)
	}
}

func TestEncodings(t *testing.T) {
	const text = "key,value\na/1,Müller\n"
	little, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	big, err := unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	western, err := charmap.Windows1252.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []example{
		{title: "UTF-16 with a mark", text: little},
		{title: "UTF-16 without", text: big, refused: "say which encoding"},
		{title: "UTF-16 by name", text: big, options: Options{Encoding: "UTF-16BE"}},
		{title: "Windows", text: western, options: Options{Encoding: "Windows-1252"}},
		{title: "an alias", text: western, options: Options{Encoding: "latin1"}},
		{title: "UTF-8 by name", text: text, options: Options{Encoding: "UTF-8"}},
	} {
		e.name, e.want = "f.csv", "||a/1=Müller\n"
		e.run(t)
	}
	unknown := example{
		title: "unknown", name: "f.csv", text: text, options: Options{Encoding: "ebcdic"},
		refused: `"ebcdic" is not known`,
	}
	unknown.run(t)
}

var objectFiles = []example{
	{
		title: "lines", name: "f.jsonl", want: "|a=1\n||b=\xff\n",
		text: `{"key":"a","value":"1","mod_revision":7}` + "\n" +
			`{"key":"b","value_base64":"/w=="}` + "\n",
	},
	{
		title: "an array", name: "f.json", want: "||a=1\n||||b=2\n",
		text: "[\n{\"key\":\"a\",\"value\":\"1\"},\n\n{\"key\":\"b\",\"value\":\"2\"}]",
	},
	{
		title: "pretty ones", name: "f.json", want: "|a=1\n|||b=2\n",
		text: "{\"key\":\n\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}",
	},
	{
		title: "one object", name: "f.json", want: "||a=1.50\n|||b={\"c\": 1e3}\n",
		text: "{\n\"a\": 1.50,\n\"b\": {\"c\": 1e3}}",
	},
	{title: "found out", name: "-", want: "|a=1\n", text: `{"a":"1"}`},
	{
		title: "another key", name: "f.jsonl", options: Options{Key: "id"},
		text: `{"id": 007.5, "n": "x"}`, refused: "line 1 is no JSON",
	},
	{
		title: "the whole object", name: "f.jsonl", options: Options{Key: "id"},
		text: `{"id": 7, "n": "x"}`, want: `|7={"id": 7, "n": "x"}` + "\n",
	},
	{
		title: "two fields", name: "f.jsonl", options: Options{Key: "id", Value: "n"},
		text: `{"id": 7, "n": "é\n"}`, want: "|7=é\n\n",
	},
	{
		title: "no key", name: "f.jsonl", text: "{\"id\":1}\n{\"id\":2}\n",
		refused: `line 1: there is no key: the fields are "id"`,
	},
	{
		title: "no key later", name: "f.jsonl",
		text:    "{\"key\":\"1\",\"value\":\"\"}\n{\"id\":2}\n",
		refused: "line 2: there is no key",
	},
	{
		title: "no value", name: "f.jsonl", text: `{"key":"a"}`,
		refused: `line 1: there is no "value"`,
	},
	{
		title: "null", name: "f.jsonl", text: `{"key":"a","value":null}`,
		refused: `line 1: "value": it is null`,
	},
	{
		title: "twice", name: "f.json", text: `{"a":"1","a":"2"}`,
		refused: `line 1: "a" is there twice`,
	},
	{
		title: "half a character", name: "f.json", text: `{"a":"\ud800"}`,
		refused: "not valid text",
	},
	{title: "cut off", name: "f.json", text: `{"a":"1"`, refused: "line 1: the file ends"},
	{
		title: "last line cut off", name: "f.jsonl",
		text:    "{\"key\":\"a\",\"value\":\"\"}\n{\"key\":\"b\",\n",
		refused: "line 2: the file ends",
	},
	{
		title: "array cut off", name: "f.json",
		text:    "[\n{\"key\":\"a\",\"value\":\"\"},\n{\"key\":\"b\",\n",
		refused: "line 3: the file ends",
	},
	{
		title: "a word", name: "f.json", text: "{\"key\":\"a\",\"value\":\"\"}\nnull\n",
		refused: "line 2: null is not an object",
	},
	{
		title: "more after an array", name: "f.json", text: "[]\n7",
		refused: "line 2: something follows",
	},
}

func TestObjects(t *testing.T) {
	for _, e := range objectFiles {
		e.run(t)
	}
}

func TestLines(t *testing.T) {
	for _, e := range []example{
		{
			title: "plain", name: ".env", text: "# x\n\nA=1\nexport B=a=b\n  C = x y \nD=\n",
			want: "|||A=1\n||||B=a=b\n|||||C=x y \n||||||D=\n",
		},
		{title: "found out", name: "-", text: "a/b=1\r\nc=2,3\r\n", want: "|a/b=1\n||c=2,3\n"},
		{title: "quotes", name: "f.env", text: "A=\"1\"\n", refused: `line 1: "1" has quotes`},
		{
			title: "removed", name: "f.env", text: "A=\"1\"\n", options: Options{Dotenv: "yes"},
			want: "|A=1\n",
		},
		{title: "a comment", name: "f.env", text: "A=1 # x\n", refused: "or a comment"},
		{
			title: "dotenv", name: "f.env", options: Options{Dotenv: "yes"},
			text: "A=1\t# x\nB=\"a\\n#b\" # y\nC='\\n'\nD=a#b\nE=\"x\" y\n",
			want: "|A=1\n||B=a\n#b\n|||C=\\n\n||||D=a#b\n|||||E=\"x\" y\n",
		},
		{
			title: "trimmed", name: "f.env", text: "A= 1 \n", options: Options{Trim: true},
			want: "|A=1\n",
		},
		{
			title: "kept", name: "f.env", text: "A='1'\n", options: Options{Dotenv: "no"},
			want: "|A='1'\n",
		},
		{title: "no =", name: "f.env", text: "A=1\nB\n", refused: `line 2: "B" has no =`},
		{title: "no key", name: "f.env", text: "=1\n", refused: "line 1: the key is empty"},
		{title: "no format", name: "-", text: "a=1\nb,2\n", refused: "say which"},
	} {
		e.run(t)
	}
}

// TestWrittenFilesReadTheSame, also if a spreadsheet would run their contents.
func TestWrittenFilesReadTheSame(t *testing.T) {
	pairs := [][2]string{
		{"a", "1"},
		{"b c", "x, \"y\""},
		{"d", "=cmd()"},
		{"@e", "'=1"},
		{"f", "''"},
		{"g", "-5"},
		{"h", "'-5"},
	}
	for format, writer := range map[string]func(io.Writer) Writer{
		CSV: NewCSVWriter, Env: NewEnvWriter,
	} {
		var b bytes.Buffer
		w := writer(&b)
		var want strings.Builder
		for i, p := range pairs {
			if err := w.Write([]byte(p[0]), []byte(p[1])); err != nil {
				t.Fatal(err)
			}
			line := i + 1
			if format == CSV {
				line++
			}
			want.WriteString(strings.Repeat("|", line) + p[0] + "=" + p[1] + "\n")
		}
		if err := w.Flush(); err != nil {
			t.Fatal(err)
		}
		isRun := strings.Contains(b.String(), ",=") || strings.Contains(b.String(), "\n@")
		if format == CSV && isRun {
			t.Errorf("a spreadsheet would run a part of %s", b.String())
		}
		got, err := read("f."+format, b.String(), Options{Dotenv: "no"})
		if err != nil || got != want.String() {
			t.Errorf("%s: %v, got\n%swant\n%s", format, err, got, want.String())
		}
	}
}

func TestWhatCannotBeWritten(t *testing.T) {
	for _, c := range []struct {
		w          Writer
		key, value string
	}{
		{NewCSVWriter(io.Discard), "a", "\xff"},
		{NewEnvWriter(io.Discard), "a", "1\n2"},
		{NewEnvWriter(io.Discard), "a=b", "1"},
		{NewEnvWriter(io.Discard), "#a", "1"},
		{NewEnvWriter(io.Discard), "\xff", "1"},
	} {
		if err := c.w.Write([]byte(c.key), []byte(c.value)); err == nil {
			t.Errorf("%q=%q was written", c.key, c.value)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add("f.csv", "a,b\n1,\"2\n", "")
	f.Add("f.json", `{"a":{"b":1}}`, "a")
	f.Add("f.properties", "a\\\n:\\u00", "")
	f.Add("f.env", "a='", "")
	f.Fuzz(func(_ *testing.T, name, text, key string) {
		_, _ = read(name, text, Options{Key: key})
		_, _ = read(name, text, Options{Dotenv: "yes", Base64: "yes"})
	})
}
