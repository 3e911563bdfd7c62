package term

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// quietMax is the longest pause between lines in a log while only numbers change.
const quietMax = 10 * time.Second

// widthUnknown is the assumed width of a terminal that does not report it.
const widthUnknown = 80

// clearLine moves the cursor to the start of the line and clears it.
const clearLine = "\r\x1b[K"

// Screen is an output with a status line at its end. Lines written to it appear above
// that line. If the output is not a terminal, the status line is printed again when its
// state changes, and now and then. It is safe for concurrent use.
type Screen struct {
	mu  sync.Mutex
	Out io.Writer
	// width returns the terminal's width; nil if out is no terminal.
	width func() int
	line  string
	// state and numbers are the last shown values, with their time.
	state, numbers string
	at             time.Time
}

func NewScreen(out io.Writer) *Screen {
	s := &Screen{Out: out}
	if file, ok := Raw(out).(*os.File); ok && IsTerminal(out) {
		s.width = func() int {
			width, _, err := term.GetSize(int(file.Fd()))
			if err != nil || width <= 0 {
				return widthUnknown
			}
			return width
		}
	}
	return s
}

// Write implements io.Writer. p must be whole lines.
func (s *Screen) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line == "" {
		return s.Out.Write(p)
	}
	_, err := fmt.Fprint(Raw(s.Out), clearLine, Escaped(string(p)), s.line) // in one write
	return len(p), err
}

// Show sets the status line to state and numbers. numbers may be empty.
func (s *Screen) Show(state, numbers string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := state
	if numbers != "" {
		text += "; " + numbers
	}
	if s.width == nil {
		due := numbers != s.numbers && time.Since(s.at) >= quietMax
		if state != s.state || due {
			fmt.Fprintln(s.Out, "miruvor:", text)
			s.state, s.numbers, s.at = state, numbers, time.Now()
		}
		return
	}
	s.line = Shortened(Escaped(text), max(s.width()-1, 1))
	fmt.Fprint(Raw(s.Out), clearLine, s.line)
}

// End keeps the status line; later output is below it.
func (s *Screen) End() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.line != "" {
		s.line = ""
		fmt.Fprintln(s.Out)
	}
}
