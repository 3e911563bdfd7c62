package portmux

import (
	"io"
	"strings"
)

// preface is what an HTTP/2 client sends first (RFC 9113, 3.4).
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// readHead reads just enough of r to decide whether it starts with the preface, and
// returns the bytes read.
func readHead(r io.Reader) (head []byte, isHTTP2 bool, err error) {
	head = make([]byte, 0, len(preface))
	for len(head) < len(preface) {
		n, err := r.Read(head[len(head):cap(head)])
		head = head[:len(head)+n]
		switch {
		case !strings.HasPrefix(preface, string(head)):
			return head, false, nil
		case err != nil && len(head) < len(preface):
			return head, false, err
		}
	}
	return head, true, nil
}
