package cli

import (
	"bufio"
	"fmt"
	"io"
	"strings"
	"unicode"

	xterm "golang.org/x/term"
)

const shellPrompt = "miruvor> "

// typedLineMax is the number of characters after which xterm.Terminal drops keys.
const typedLineMax = 4096

const (
	keyInterrupt = 'C' - '@'
	keyCancel    = 'G' - '@'
	keySearch    = 'R' - '@'
	keyBackspace = 0x7f
	// keyShorten replaces backspace in a search. The terminal has no use for it, and passes it on.
	keyShorten = '_' - '@'
)

// editor is a terminal with completion, and with Ctrl-R to search earlier lines.
type editor struct {
	*xterm.Terminal
	keys *bufio.Reader
	// search is nil except during one.
	search *lineSearch
}

type lineSearch struct {
	text []rune
	// found is the index in the history of the line that is shown, or -1.
	found int
	// typed is the line before the search.
	typed string
}

func newEditor(
	in io.Reader, out io.Writer, complete func(io.Writer, string, int) (string, int, bool),
) *editor {
	e := &editor{keys: bufio.NewReader(in)}
	e.Terminal = xterm.NewTerminal(struct {
		io.Reader
		io.Writer
	}{e, out}, shellPrompt)
	e.AutoCompleteCallback = func(line string, pos int, key rune) (string, int, bool) {
		switch {
		case key == '\t':
			return complete(e, line, pos)
		case key == keySearch || e.search != nil:
			line = e.searchWith(key, line)
			return line, len(line), true
		}
		return "", 0, false
	}
	return e
}

// Read gives the terminal one byte at a time, because each may begin or end a search. Keys that
// edit or run the line end it.
func (e *editor) Read(p []byte) (int, error) {
	n, err := e.keys.Read(p[:min(len(p), 1)])
	if n == 0 || e.search == nil {
		return n, err
	}
	switch key := p[0]; {
	case key == keyBackspace || key == '\b':
		p[0] = keyShorten
	case key == keyInterrupt || key == keyCancel:
		p[0] = keyCancel
	case key < ' ' && key != keySearch:
		e.endSearch()
	}
	return n, err
}

// searchWith handles a key of a search, and returns the line to show.
func (e *editor) searchWith(key rune, line string) string {
	if e.search == nil {
		e.search = &lineSearch{found: -1, typed: line}
	}
	s := e.search
	from := max(s.found, 0)
	switch {
	case key == keyCancel:
		e.endSearch()
		return s.typed
	case key == keySearch:
		from = s.found + 1
	case key == keyShorten:
		s.text, from = s.text[:max(len(s.text)-1, 0)], 0
	case unicode.IsPrint(key):
		s.text = append(s.text, key)
	}
	for i := from; i < e.History.Len(); i++ {
		if earlier := e.History.At(i); strings.Contains(earlier, string(s.text)) {
			s.found = i
			e.showPrompt(fmt.Sprintf("(search: %s) ", string(s.text)))
			return earlier
		}
	}
	e.showPrompt(fmt.Sprintf("(not found: %s) ", string(s.text)))
	return s.typed // so that Enter runs no line that doesn't match
}

func (e *editor) endSearch() {
	e.search = nil
	e.showPrompt(shellPrompt)
}

func (e *editor) showPrompt(prompt string) {
	e.SetPrompt(prompt)
	_, _ = e.Write(nil) // draws the line again; the next command reports an output that is gone
}
