package pairfile

import (
	"bufio"
	"bytes"
)

// rowEnds prepares line ends for encoding/csv, which turns each CR LF into LF. Inside quotes it
// doubles that CR, so that one stays. Outside, a lone CR ends a row, as in Excel for the Mac.
type rowEnds struct {
	in     *bufio.Reader
	quoted bool
	// repeat is true if the second CR comes next.
	repeat bool
}

// Read implements io.Reader.
func (r *rowEnds) Read(p []byte) (n int, err error) {
	for ; n < len(p); n++ {
		if r.repeat {
			p[n], r.repeat = '\r', false
			continue
		}
		if p[n], err = r.in.ReadByte(); err != nil {
			return n, err
		}
		switch p[n] {
		case '"':
			r.quoted = !r.quoted
		case '\r':
			next, err := r.in.Peek(1)
			if bytes.Equal(next, []byte{'\n'}) {
				r.repeat = r.quoted
			} else if !r.quoted {
				p[n] = '\n'
			}
			if err != nil {
				return n + 1, err
			}
		}
	}
	return n, nil
}
