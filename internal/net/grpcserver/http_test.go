package grpcserver_test

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

func httpFields(path string) []hpack.HeaderField { return fieldsOf(path)[:4] }

// relaying connects to a server that relays requests. It returns the HTTP server's connections.
func relaying(t *testing.T) (*raw, <-chan net.Conn) {
	t.Helper()
	conns := make(chan net.Conn, 1)
	dial := func(net.Conn) (net.Conn, error) {
		near, far := net.Pipe()
		conns <- far
		return near, nil
	}
	return dialRaw(t, serve(t, &echo{}, grpcserver.Options{DialHTTP: dial})), conns
}

// TestRelayKeepsBodiesIncomplete: half a value is neither stored nor taken for the whole.
func TestRelayKeepsBodiesIncomplete(t *testing.T) {
	r, conns := relaying(t)
	r.headers(1, false, httpFields("/a"))
	r.must(r.WriteData(1, false, []byte("half")))
	req, err := http.ReadRequest(bufio.NewReader(<-conns))
	r.must(err)
	r.must(r.WriteRSTStream(1, http2.ErrCodeCancel))
	if body, err := io.ReadAll(req.Body); err == nil {
		t.Errorf("a cancelled request has the body %q", body)
	}

	r.headers(3, true, httpFields("/a"))
	server := <-conns
	_, _ = io.WriteString(server, "HTTP/1.1 200 OK\r\nContent-Length: 8\r\n\r\nhalf")
	r.must(server.Close())
	if _, got := r.answer(3); !slices.Contains(got, "reset: INTERNAL_ERROR") {
		t.Errorf("half a response ends with %q", got)
	}
	r.works(5)
}

func TestRelayRefusesALineBreakInThePath(t *testing.T) {
	r, conns := relaying(t)
	r.headers(1, true, httpFields("/a\r\nb"))
	if _, got := r.answer(1); !slices.Contains(got, "reset: PROTOCOL_ERROR") || len(conns) > 0 {
		t.Errorf("answered by %q", got)
	}
}

func TestSettingsWaitUntilTheServerOpens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opened, greeted := make(chan struct{}), make(chan bool, 1)
		_, dial := servePipes(t, &echo{}, grpcserver.Options{Opened: opened})
		r := rawFrames(t, dial())
		go func() {
			r.greet()
			greeted <- true
		}()
		if synctest.Wait(); len(greeted) > 0 {
			t.Error("a client counts the server as connected")
		}
		close(opened)
		<-greeted
		r.works(1)
	})
}

func TestRelayChecksTheDeclaredLength(t *testing.T) {
	for _, length := range []string{"3", "5"} {
		r, conns := relaying(t)
		r.headers(1, false,
			append(httpFields("/a"), hpack.HeaderField{Name: "content-length", Value: length}))
		r.must(r.WriteData(1, true, []byte("four")))
		req, err := http.ReadRequest(bufio.NewReader(<-conns))
		r.must(err)
		if body, err := io.ReadAll(req.Body); err == nil {
			t.Fatalf("the server got %q", body)
		}
		if _, got := r.answer(1); !slices.Contains(got, "reset: PROTOCOL_ERROR") {
			t.Errorf("length %s is answered by %q", length, got)
		}
	}
}

func TestRelayRefusesAHeaderOfRepetitions(t *testing.T) {
	dial := func(net.Conn) (net.Conn, error) { return nil, net.ErrClosed }
	r := dialRaw(t, serve(t, &echo{}, grpcserver.Options{DialHTTP: dial}))
	field := []hpack.HeaderField{{Name: "a", Value: strings.Repeat("b", 3000)}}
	r.headers(1, true, append(httpFields("/a"), slices.Repeat(field, 100)...))
	if _, got := r.answer(1); !slices.Contains(got, ":status: 431") {
		t.Errorf("answered by %q", got)
	}
}

func TestRelayRefusesWithoutWaiting(t *testing.T) {
	dial := func(net.Conn) (net.Conn, error) { return nil, errors.New("full") }
	addr := serve(t, &echo{}, grpcserver.Options{DialHTTP: dial})
	for window, want := range map[uint32]string{0: "", 100: "full\n"} {
		r := dialRaw(t, addr, http2.Setting{ID: http2.SettingInitialWindowSize, Val: window})
		r.headers(1, true, httpFields("/a"))
		if text, got := r.answer(1); string(text) != want || !slices.Contains(got, ":status: 503") {
			t.Errorf("with a window of %d: %q, %q", window, got, text)
		}
	}
}
