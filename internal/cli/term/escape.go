package term

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// escaping is a terminal that gets no control characters, whoever has stored them.
type escaping struct {
	file *os.File

	mu sync.Mutex
	// begun is the start of a character whose end comes with the next write.
	begun []byte
}

// Escaping returns a writer that escapes control characters if file is a terminal, or else file.
func Escaping(file *os.File) io.Writer {
	if !IsTerminal(file) {
		return file
	}
	return &escaping{file: file}
}

// Raw returns the writer behind Escaping, for this program's own control sequences.
func Raw(w io.Writer) io.Writer {
	if e, ok := w.(*escaping); ok {
		return e.file
	}
	return w
}

// Write implements io.Writer.
func (e *escaping) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := append(e.begun, p...)
	end := len(all)
	for i := end - 1; i >= max(len(all)-utf8.UTFMax, 0); i-- {
		if utf8.RuneStart(all[i]) {
			if !utf8.FullRune(all[i:]) {
				end = i
			}
			break
		}
	}
	e.begun = append([]byte(nil), all[end:]...)
	if _, err := e.file.WriteString(Escaped(string(all[:end]))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Escaped returns text in a form on which no terminal acts, but for tabs and line ends. JSON stays
// JSON with the same meaning.
func Escaped(text string) string {
	var out strings.Builder
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		isLayout := r == '\n' || r == '\t' || strings.HasPrefix(text[i:], "\r\n")
		reorders := r >= 0x202a && r <= 0x202e || r >= 0x2066 && r <= 0x2069
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&out, `\x%02x`, text[i])
		case unicode.IsControl(r) && !isLayout, reorders:
			fmt.Fprintf(&out, `\u%04x`, r)
		default:
			out.WriteString(text[i : i+size])
		}
		i += size
	}
	return out.String()
}
