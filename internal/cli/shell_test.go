package cli

import (
	"bytes"
	"io"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/cli/ctl"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

func TestSplitWords(t *testing.T) {
	for line, want := range map[string][]string{
		"":                         nil,
		`{"a": "b c"} ["\""] [1]x`: {`{"a": "b c"}`, `["\""]`, "[1]x"},
		`{\"a\":1} C:\temp`:        {`{"a":1}`, `C:\temp`},
		" put  a\tb ":              {"put", "a", "b"},
		`a "b c" 'd "e"' f\ g`:     {"a", "b c", `d "e"`, "f g"},
		`"a\"b" "\n" '\n' "" x""`:  {`a"b`, `\n`, `\n`, "", "x"},
	} {
		if got, err := splitWords(line); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
	for _, line := range []string{`"a`, `a\`, `'`, `{"a":1,}`, `f('a')`} {
		if words, err := splitWords(line); err == nil {
			t.Errorf("%s: %q", line, words)
		}
	}
	for _, word := range []string{"a", "", "b c", `it's "so"`, `\`} {
		if got, err := splitWords(quotedWord(word)); err != nil || len(got) != 1 || got[0] != word {
			t.Errorf("%q comes back as %q, %v", word, got, err)
		}
	}
}

func TestShellSearchesEarlierLines(t *testing.T) {
	controls := strings.NewReplacer("^R", "\x12", "^C", "\x03", "^E", "\x05")
	for keys, want := range map[string]string{
		"^Rput": "put b 2", "^Rput^R": "put ä 1", "^Rä": "put ä 1", "^Räx\b\bb": "put b 2",
		"^Rput^E0": "put b 20", "^Rput\x1b[D1": "put b 12", "sc^Rput^Can": "scan", "^Rputx": "",
	} {
		e := newEditor(strings.NewReader(controls.Replace(keys)+"\r"), io.Discard, nil)
		for _, line := range []string{"put ä 1", "put b 2", "get c"} {
			e.History.Add(line)
		}
		if got, err := e.ReadLine(); err != nil || got != want || e.search != nil {
			t.Errorf("%q: %q, %v; want %q", keys, got, err, want)
		}
	}
}

func TestShellCompletes(t *testing.T) {
	store := kvfake.New()
	server := httptest.NewServer(httpapi.New(store, httpapi.Options{}))
	defer server.Close()
	for _, key := range []string{"user/ann", "user/bob smith", "zone"} {
		if _, err := kv.Put(t.Context(), store, kv.PutRequest{Key: []byte(key)}); err != nil {
			t.Fatal(err)
		}
	}
	cmd := newShell()
	if err := cmd.Flags().Set("endpoints", strings.TrimPrefix(server.URL, "http://")); err != nil {
		t.Fatal(err)
	}
	s := &shell{Remote: &ctl.Remote{}, cmd: cmd}
	for _, c := range []struct{ line, want, listed string }{
		{line: "sc|", want: "scan |"},
		{line: "lease gr| 7", want: "lease grant | 7"},
		{line: "get z|", want: "get zone |"},
		{line: "get u|", want: "get user/|"},
		{line: "get user/|", listed: "user/ann\nuser/bob smith\n"},
		{line: "get user/b|", want: "get 'user/bob smith' |"},
		{line: "get zone --out|", want: "get zone --output |"},
		{
			line:   "lease ttl 7 |",
			listed: "lease ttl ID: Print how much time a lease has left\n",
		},
		{line: "nothing x|"},
	} {
		before, after, _ := strings.Cut(c.line, "|")
		var listed bytes.Buffer
		line, pos, ok := s.complete(&listed, before+after, len(before))
		if got := line[:pos] + "|" + line[pos:]; ok && got != c.want || !ok && c.want != "" {
			t.Errorf("%s becomes %s, want %s", c.line, got, c.want)
		}
		if listed.String() != c.listed {
			t.Errorf("%s lists %q, want %q", c.line, listed.String(), c.listed)
		}
	}
}
