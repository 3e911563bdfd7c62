package term

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/schollz/progressbar/v3"
	"golang.org/x/term"
)

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	file, ok := Raw(w).(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// Meter shows the progress of a long operation, only on a terminal.
type Meter struct {
	// Bar is nil without a terminal.
	Bar *progressbar.ProgressBar
}

// NewMeter shows on w, if that is a terminal, the progress up to total, which is -1 if
// unknown.
func NewMeter(w io.Writer, what string, total int64) *Meter {
	if !IsTerminal(w) {
		return &Meter{}
	}
	return &Meter{progressbar.NewOptions64(total,
		progressbar.OptionSetWriter(Raw(w)),
		progressbar.OptionSetDescription(what),
		progressbar.OptionShowCount(),
		progressbar.OptionShowIts(),
		progressbar.OptionThrottle(100*time.Millisecond),
		progressbar.OptionClearOnFinish(),
		progressbar.OptionSetRenderBlankState(true),
	)}
}

// MeterOfBytes returns a meter whose total comes with the first report.
func MeterOfBytes(w io.Writer) (report func(done, total int64), end func()) {
	var m *Meter
	report = func(done, total int64) {
		if m == nil {
			m = NewMeter(w, "bytes", total)
		}
		m.Set(done)
	}
	return report, func() {
		if m != nil {
			m.End()
		}
	}
}

// Set shows that done of the total are done.
func (m *Meter) Set(done int64) {
	if m.Bar != nil {
		_ = m.Bar.Set64(done) // errors of the bar don't matter
	}
}

// End removes the bar.
func (m *Meter) End() {
	if m.Bar != nil {
		_ = m.Bar.Finish()
	}
}

// StatusLine is a line on a terminal that shows the current operation; elsewhere it
// prints nothing. It is safe for concurrent use.
type StatusLine struct {
	mu sync.Mutex
	// out is nil without a terminal.
	out io.Writer
}

func NewStatusLine(w io.Writer) *StatusLine {
	if !IsTerminal(w) {
		return &StatusLine{}
	}
	return &StatusLine{out: Raw(w)}
}

// Show replaces the line's text.
func (l *StatusLine) Show(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.out != nil {
		fmt.Fprint(l.out, clearLine, Escaped(text))
	}
}

// Clear removes the line.
func (l *StatusLine) Clear() { l.Show("") }
