package portmux

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
)

func TestDialedConnectionsCount(t *testing.T) {
	m := New(newPipes(), 1)
	go func() { _, _ = m.DialHTTP1(nil) }()
	first, err := m.HTTP1().Accept()
	if err != nil {
		t.Fatal(err)
	}
	second, err := m.DialHTTP1(nil)
	if err != nil {
		t.Fatal(err)
	}
	if text, _ := io.ReadAll(second); !strings.HasPrefix(string(text), "HTTP/1.1 503") {
		t.Errorf("above the limit: %q", text)
	}
	if err := errors.Join(first.Close(), m.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := m.DialHTTP1(nil); !errors.Is(err, net.ErrClosed) {
		t.Errorf("with room, after Close: %v", err)
	}
}
