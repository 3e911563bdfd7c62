package portmux

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// spoken is the server's end of a connection whose client has sent something and closed
// its side.
type spoken struct {
	net.Conn
	text *strings.Reader
}

func (c *spoken) Read(b []byte) (int, error)      { return c.text.Read(b) }
func (c *spoken) SetReadDeadline(time.Time) error { return nil }

// request sends text to an http.Server behind a Mux, closes the client's side, and
// returns the response.
func request(t *testing.T, text string, handler http.HandlerFunc) *http.Response {
	t.Helper()
	s := serve(t)
	server := &http.Server{
		Handler: handler, ReadTimeout: time.Minute,
		ConnState: func(conn net.Conn, state http.ConnState) {
			SetAnswering(conn, state == http.StateActive)
		},
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(s.mux.HTTP1())
	}()
	t.Cleanup(func() {
		_ = server.Close()
		<-served
	})
	client, there := net.Pipe()
	s.conns <- &spoken{there, strings.NewReader(text)}
	answer, err := http.ReadResponse(bufio.NewReader(client), nil)
	if err != nil {
		t.Fatal(err)
	}
	return answer
}

// TestTheClientStillListens: a client that has closed its side gets the response as
// soon as it is ready.
func TestTheClientStillListens(t *testing.T) {
	for _, text := range []string{
		"GET / HTTP/1.0\r\n\r\n",
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n",
		"PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc",
	} {
		synctest.Test(t, func(t *testing.T) {
			begin := time.Now()
			answer := request(t, text, func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				time.Sleep(eofDelay / 2)
				if err := r.Context().Err(); err != nil {
					t.Errorf("%q: given up: %v", text, err)
				}
				_, _ = io.WriteString(w, "ok")
			})
			body, err := io.ReadAll(answer.Body)
			took := time.Since(begin)
			if string(body) != "ok" || err != nil || took != eofDelay/2 {
				t.Errorf("%q: %q, %v after %v", text, body, err, took)
			}
		})
	}
}

// TestTheClientMayBeGone: a request is cancelled some time after the client has closed
// its side.
func TestTheClientMayBeGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		request(t, "GET / HTTP/1.0\r\n\r\n", func(_ http.ResponseWriter, r *http.Request) {
			begin := time.Now()
			<-r.Context().Done()
			if took := time.Since(begin); took != eofDelay {
				t.Errorf("given up after %v", took)
			}
		})
	})
}
