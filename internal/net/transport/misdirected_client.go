package transport

import (
	"fmt"
	"io"
	"slices"

	"github.com/miruvor/miruvor/internal/net/portmux"
)

// Clients sometimes connect to this port, 2380, instead of 2379. They get an HTTP or
// gRPC error that names the client port. The first bytes of their requests can't be a
// hello: read as the length of a frame, they are far above helloBytesMax.
var (
	requestPrefixes = []string{
		"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC", http2Prefix,
	}
	http2Prefix = "PRI " // HTTP/2 (RFC 9113, 3.4)
	// responsePrefix begins the response of a client port to a node that dialled it.
	responsePrefix = "HTTP"
)

const (
	prefixBytes = 4
)

// firstBytes waits for the first bytes that the other side sends. It returns "" if
// there are none.
func (c *conn) firstBytes() string {
	first, _ := c.in.Peek(prefixBytes) // the next read returns the error again
	return string(first)
}

// rejectClient answers with an error if an HTTP or gRPC client dialled, and returns a
// refusal for the log. It returns nil if the first bytes are not a client's.
func (c *conn) rejectClient(clientAddress string) error {
	prefix := c.firstBytes()
	if !slices.Contains(requestPrefixes, prefix) {
		return nil
	}
	if c.isEtcdPeer() {
		return refuse("%v", ErrEtcdPeer)
	}
	text := "this port is for the nodes of a Miruvor cluster; the port for clients is " +
		clientAddress
	var err error
	if prefix == http2Prefix {
		err = portmux.FailCall(c.in, c.raw, text)
	} else {
		_, err = fmt.Fprintf(c.raw, "HTTP/1.1 421 Misdirected Request\r\nConnection: close\r\n"+
			"Content-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\n\r\n%s\n",
			len(text)+1, text)
	}
	if err == nil {
		c.closeWrite()
		_, _ = io.Copy(io.Discard, c.in) // a reset would come before the answer
	}
	return refuse("a client's HTTP request; %s", text)
}
