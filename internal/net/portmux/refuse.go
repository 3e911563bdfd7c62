package portmux

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"strconv"
	"time"

	"golang.org/x/net/http2"
)

// refuseTimeout is how long a client may take to read the refusal.
const refuseTimeout = time.Second

// refusal is the error sent on a connection that won't be served.
type refusal struct {
	// status and header are used only for HTTP/1.
	status, header string
	text           string
}

// refusalFor returns the refusal for an error from decide. A nil error means too many
// connections.
func refusalFor(err error) refusal {
	switch {
	case errors.Is(err, ErrPlain):
		return refusal{"400 Bad Request", "", "this port speaks TLS: use https://"}
	case errors.Is(err, ErrTLS):
		return refusal{"400 Bad Request", "", "this port does not speak TLS: use http://"}
	}
	return refusal{
		"503 Service Unavailable", "Retry-After: 1\r\n", errTooMany.Error(),
	}
}

// encode returns an HTTP/1 response, or an HTTP/2 GOAWAY (RFC 9113, 6.8) with debug data
// that gRPC clients display.
func (r refusal) encode(isHTTP2 bool) []byte {
	if !isHTTP2 {
		return []byte("HTTP/1.1 " + r.status + "\r\nConnection: close\r\n" + r.header +
			"Content-Type: text/plain\r\nContent-Length: " +
			strconv.Itoa(len(r.text)+1) + "\r\n\r\n" + r.text + "\n")
	}
	var b bytes.Buffer
	framer := http2.NewFramer(&b, nil)
	_ = framer.WriteSettings() // writing to a buffer can't fail
	_ = framer.WriteGoAway(0, http2.ErrCodeEnhanceYourCalm, []byte(r.text))
	return b.Bytes()
}

// refuse sends the refusal for an error and closes the connection.
func refuse(conn net.Conn, isHTTP2 bool, err error) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(refuseTimeout))
	r := refusalFor(err)
	if isHTTP2 && errors.Is(err, ErrPlain) {
		err = FailCall(bufio.NewReader(conn), conn, r.text)
	} else {
		_, err = conn.Write(r.encode(isHTTP2))
	}
	if err != nil {
		return
	}
	awaitClose(conn)
}

// awaitClose closes a connection for writing and reads until the client closes it, or for
// refuseTimeout. Closing a socket with unread data sends a reset, and the client might not
// get what was written before.
func awaitClose(conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(refuseTimeout))
	if w, ok := conn.(interface{ CloseWrite() error }); ok && w.CloseWrite() == nil {
		_, _ = io.Copy(io.Discard, conn)
	}
}
