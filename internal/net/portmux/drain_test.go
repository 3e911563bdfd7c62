package portmux

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
)

// TestEndListening: who has connected before the port closes is served, even if the first
// bytes come later, and nobody is after.
func TestEndListening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		early, silent := s.dial(), s.dial()
		defer func() { _ = silent.Close() }()
		go func() {
			if err := s.mux.EndListening(); err != nil {
				t.Error(err)
			}
			if err := s.mux.Close(); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		select {
		case <-s.closed:
		default:
			t.Error("the port still listens")
		}
		say(early, "GET / HTTP/1.1\r\n\r\n")
		conn, err := s.mux.HTTP1().Accept()
		if err != nil {
			t.Fatal(err)
		}
		_, _ = conn.Close(), early.Close()
		if err := <-s.ended; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Serve returned %v", err)
		}
	})
}
