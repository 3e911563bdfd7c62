package pairfile

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"unicode/utf8"
)

// expect reads each text, and compares its pairs as read returns them, or a part of the error.
func expect(t *testing.T, name string, o Options, results map[string]string) {
	t.Helper()
	for text, want := range results {
		e := example{title: text, name: name, text: text, options: o, refused: want}
		if strings.HasPrefix(want, "|") {
			e.want, e.refused = want+"\n", ""
		}
		e.run(t)
	}
}

func TestProperties(t *testing.T) {
	expect(t, "f.properties", Options{}, map[string]string{
		"! x\\\na: b=c\nd e\nf":       "||a=b=c\n|||d=e\n||||f=",
		`a\ b=h\://\u00e9\t\\`:        "|a b=h://é\t\\",
		"a\\\r\n b=1,\\\r\n #2\nc=\\": "|ab=1,#2\n||||c=",
		`a=\uD83D\uDE00\\ud83d`:       `|a=😀\ud83d`,
		`a="${HOME} ${a" # b`:         `|a="${HOME} ${a" # b`,
		`a=\ud83d`:                    "half of a character",
		"\na=c:\\users":               `line 2: \u needs four`,
		"a=\xe9":                      "say which encoding",
		"=1":                          "the key is empty",
	})
	expect(t, "-", Options{}, map[string]string{`a=h\://b`: "escapes of Java"})
}

func TestDotenv(t *testing.T) {
	expect(t, ".env.local", Options{Dotenv: "yes"}, map[string]string{
		`A="1" # not "2"`:            "|A=1",
		"A=\"1\r\n\r\n#B=2\"\r\nC=3": "|A=1\n\n#B=2\n||||C=3",
		"A=`1\n'2'`":                 "|A=1\n'2'",
		`A="\"$HOME\" ${B}\\"`:       `|A="$HOME" ${B}\`,
		`A="{"c":"#fff"}"`:           `|A={"c":"#fff"}`,
		`declare -x A='it'\''s'`:     "|A=it's",
		"A= # none\nB=#fff":          "|A=\n||B=#fff",
		"A=1 \\\n-b=2\nC=\"3\\\n4\"": "|A=1 -b=2\n|||C=34",
		"A=c:\\\n\nB=2":              "|A=c:\\\n|||B=2",
		"A=c:\\\nB=2":                "line 1: the backslash",
		"A=\"1\nB=\"2\"":             "end in the middle of line 2",
		"A='1\nB=2":                  "do not end",
		"A: b=c":                     "has a colon",
	})
	expect(t, ".env", Options{}, map[string]string{
		"A=\"1\nB=2\"": "has quotes", "A=1\\\n B=2": "ends with a backslash",
	})
}

func TestExports(t *testing.T) {
	const (
		head = `{"header":{"member_id":1}`
		item = `{"key":"YQ==","mod_revision":2,"value":"/w=="}`
		text = `{"key":"a","flags":0,"value":"x y"}`
		bare = head + `,"kvs":[{"key":"Yg=="}]}`
	)
	expect(t, "f.json", Options{}, map[string]string{
		`[{"key":"a","flags":0,"value":"MQ=="}]`:                      "|a=1",
		`[{"Key":"a/","Flags":0,"Value":null,"ModifyIndex":1}]`:       "|a/=",
		head + "}\n" + head + `,"kvs":[` + item + `,{"key":"Yg=="}]}`: "||a=\xff\n||b=",
		`{"key":"a","flags":0,"value":"true","by":""}`:                "|a=true",
		`{"revision":2,"kvs":[{"key":"name","value":"Anna"}]}`:        "|name=Anna",
		`{"key":"name","value":"Anna","mod_revision":2}`:              "|name=Anna",

		head + `,"count":7}`: "no list of keys",
		item:                 "looks like a key of etcd",
		text:                 "looks like JSON of consul",
		bare:                 "--keys-only",
	})
	expect(t, "-", Options{Base64: "yes"}, map[string]string{item: "|a=\xff", bare: "|b="})
	expect(t, "-", Options{Base64: "no"}, map[string]string{text: "|a=x y"})
}

func TestNothingIsDropped(t *testing.T) {
	const (
		flags  = `[{"key":"a","flags":42,"value":"MQ=="}]`
		leased = `{"header":{"member_id":1},"kvs":[{"key":"YQ==","value":"MQ==","lease":7}]}`
		dumped = `{"key":"a","value":"1","mod_revision":2,"lease":"7"}`
		table  = "key,value,TTL\na,1,60\n"
		consul = `[{"key":"app/host","value":"MQ=="},{"key":"b","value":"/wAA"}]`
	)
	expect(t, "-", Options{}, map[string]string{
		flags: `"flags" is 42`, leased: `"lease" is 7`, dumped: `"lease" is 7`,
		table: `"TTL" is 60`, consul: "may be in base64",
		`{"key":"a","value":"b","version":3}`: `"version" is 3`,

		"key,value,ttl\na,1,\n":                                  "||a=1",
		`[{"key":"a","value":"true"}]`:                           "|a=true",
		`{"key":"a","value":"MQ==","mod_revision":2}`:            "|a=MQ==",
		`[{"key":"a","value":"MQ=="},{"key":"b","value":"x y"}]`: "|a=MQ==\n|b=x y",
	})
	expect(t, "-", Options{Drop: []string{"flags", "lease", "ttl"}}, map[string]string{
		flags: "|a=1", leased: "|a=1", dumped: "|a=1", table: "||a=1",
	})
	expect(t, "-", Options{Base64: Base64Values}, map[string]string{
		consul: "|app/host=1\n|b=\xff\x00\x00",
	})
	expect(t, "-", Options{Base64: "yes"}, map[string]string{consul: "only the values"})
}

func TestChosenValueDropsNoLease(t *testing.T) {
	const table, object = "key,value,Lease,by\na,b,30,c\n", `{"key":"a","value":"b c","lease":30}`
	expect(t, "-", Options{Value: "value"}, map[string]string{
		table: `"Lease" is 30`, object: `"lease" is 30`,
		`{"key":"a","value":"b c","by":"d"}`: "|a=b c",
	})
	expect(t, "-", Options{Value: "value", Drop: []string{"lease"}}, map[string]string{
		table: "||a=b", object: "|a=b c",
	})
	expect(t, "-", Options{Value: "lease"}, map[string]string{table: "||a=30", object: "|a=30"})
	expect(t, "-", Options{Key: "key"}, map[string]string{object: "|a=" + object})
}

func TestDamagedText(t *testing.T) {
	const damaged, joined = "line 2 has bytes", "line 2: it begins with a byte order mark"
	const first = "\xff\xfeA\x00=\x00\n\x00B\x00=\x00"
	expect(t, "f.env", Options{}, map[string]string{
		first + "y": damaged, first + "\x00\xd8y\x00": damaged, first + "y\x00": "|A=\n||B=y",
		"\ufeffA=1\n\ufeffB=2": joined, "\ufeffA=1\n\ufeff# b=2": joined,
		"A=\ufffd": "|A=\ufffd", "\ufeffA=\ufffd": "|A=\ufffd", "\ufeffA=\xe9": "is not UTF-8",
	})
	expect(t, "f.csv", Options{}, map[string]string{"\ufeffa1,1\n\ufeffb,2\n": joined})
	expect(t, "f.env", Options{Encoding: "windows-1252"}, map[string]string{
		"A=1\nB=\x81": damaged,
		strings.Repeat("#\x80\n", sampleBytes) + "B=\x81": "line 65537 has bytes",
	})
}

func TestRowEnds(t *testing.T) {
	expect(t, "f.csv", Options{}, map[string]string{
		"a1,\"x\r\ny\"\r\na2,z\r\n": "|a1=x\r\ny\n|||a2=z",
		"a1,\"x\ny\"\ra2,z\r":       "|a1=x\ny\n|||a2=z",
	})
}

func TestTextCells(t *testing.T) {
	long := strings.Repeat("1", literalMax)
	for text, want := range map[string]string{
		"007": `="007"`, "1.10": `="1.10"`, "+49": `="+49"`, "true": `="true"`, "word": "word",
		"MAR1": `="MAR1"`, "=1+1": "'=1+1", `1"&A1&"`: `1"&A1&"`, long + "2": `="` + long + `"&"2"`,
	} {
		if got := textCell(text); got != want {
			t.Errorf("%s becomes %s, want %s", text, got, want)
		}
	}
}

func FuzzRoundTrip(f *testing.F) {
	for _, text := range []string{
		"a\r\nb\r\r\n\r", "007", `="007"`, ` #a: \u0041=\`, "!é😀\f", "'-5",
		strings.Repeat("1", 600),
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if !utf8.ValidString(text) || strings.TrimSpace(text) == "" || checkUnjoined(text) != nil {
			return
		}
		for name, writer := range map[string]func(io.Writer) Writer{
			"f.csv": NewCSVWriter, "sheet.csv": NewSheetWriter, "f.properties": NewPropertiesWriter,
		} {
			var file bytes.Buffer
			w := writer(&file)
			if w.Write([]byte(text), []byte(text)) != nil || w.Flush() != nil {
				t.Fatalf("%s can't hold %q", name, text)
			}
			got, err := read(name, file.String(), Options{})
			if err != nil || !strings.HasSuffix(got, "|"+text+"="+text+"\n") {
				t.Errorf("%s: %q comes back as %q, %v", name, text, got, err)
			}
		}
	})
}

// TestEarlierDumps: what release 0.2.0 wrote and read back still has its values.
func TestEarlierDumps(t *testing.T) {
	for _, name := range []string{"f.properties", "f.env", "-"} {
		for _, line := range []string{
			"user:1=ann", "first name=Ann", `dir=C:\Users\`, `re=\d+`, `j={"a":"\"\u003c"}`,
		} {
			expect(t, name, Options{}, map[string]string{line + "\nz=1\n": "|" + line + "\n||z=1"})
		}
	}
	expect(t, "f.env", Options{}, map[string]string{
		"a: b='tis\nc=`x`\n": "|a: b='tis\n||c=`x`",
		"A=\"1\nB=2\"\n":     "has quotes",
		"A=1 \\\nB=2\n":      "ends with a backslash",
	})
	expect(t, "f.properties", Options{Dotenv: "no"}, map[string]string{"a=\\t\n": `|a=\t`})
	expect(t, "f.properties", Options{Dotenv: "yes"}, map[string]string{`a="1"`: "|a=1"})
}

func TestWarningsAboutDumps(t *testing.T) {
	for text, want := range map[string]struct{ value, warning string }{
		"a=1\n":            {"1", ""},
		"# b\na=C:\\tmp\n": {"C:\tmp", ""},
		"a=C:\\tmp\n":      {"C:\tmp", "--format env"},
		"a: b?c=d\n":       {"b?c=d", "--format env"},
		"a=C:\\data\n":     {`C:\data`, "--format properties"},
	} {
		r, err := NewReader("f.properties", strings.NewReader(text), &Options{})
		if err != nil {
			t.Fatal(err)
		}
		pair, err := r.Next()
		if string(pair.Value) != want.value || !strings.Contains(r.Warning, want.warning) ||
			want.warning == "" && r.Warning != "" {
			t.Errorf("%q: got %q, %q, %v; want %q", text, pair.Value, r.Warning, err, want)
		}
	}
}
