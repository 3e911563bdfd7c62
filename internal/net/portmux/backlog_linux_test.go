package portmux

import (
	"net"
	"testing"
)

func TestBacklog(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for want := range 4 {
		if got := backlog(Plain(l)); got != want {
			t.Errorf("%d connections wait, want %d", got, want)
		}
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if conn, err := l.Accept(); err != nil {
		t.Error(err)
	} else if got := backlog(l); got != 3 {
		t.Errorf("%d connections wait after one was accepted", got)
		_ = conn.Close()
	}
}
