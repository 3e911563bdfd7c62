package rawtcp

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"golang.org/x/net/nettest"
)

func connect() (dialed, accepted net.Conn, stop func(), _ error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, nil, err
	}
	defer l.Close()
	if dialed, err = net.Dial("tcp", l.Addr().String()); err == nil {
		accepted, err = l.Accept()
	}
	return Wrap(dialed), Wrap(accepted), func() { _, _ = dialed.Close(), accepted.Close() }, err
}

func TestConn(t *testing.T) { nettest.TestConn(t, connect) }

// Callers tell a reset, and a connection that they have closed, by the errors of package net.
func TestErrors(t *testing.T) {
	ours, theirs, stop, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	defer stop()
	want := func(op string, cause, err error) {
		t.Helper()
		failed, ok := errors.AsType[*net.OpError](err)
		if !ok || failed.Op != op || !errors.Is(err, cause) {
			t.Errorf("%v, want a %s with %v", err, op, cause)
		}
	}
	b := make([]byte, 2)
	if _, err := ours.Write(b); err != nil {
		t.Fatal(err)
	}
	if _, err := theirs.Read(b[:1]); err != nil {
		t.Fatal(err)
	}
	_ = theirs.Close() // with a byte unread, which resets the connection
	_, err = ours.Read(b)
	want("read", syscall.ECONNRESET, err)
	_, err = ours.Write(b)
	want("write", syscall.EPIPE, err)
	_, err = theirs.Read(b)
	want("read", net.ErrClosed, err)
}
