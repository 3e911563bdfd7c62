package cluster

import (
	"bytes"
	"io"
	"net"
	"testing"
	"time"
)

// Bytes come back through a link whole, and not before the round trip is over.
func TestLink(t *testing.T) {
	const roundTrip = 50 * time.Millisecond
	member, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	go func() {
		if c, err := member.Accept(); err == nil {
			_, _ = io.Copy(c, c)
			_ = c.Close()
		}
	}()
	l, err := newLink("127.0.0.1:0", member.Addr().String(), roundTrip)
	if err != nil {
		t.Fatal(err)
	}
	c, err := net.Dial("tcp", l.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	sent, begin := bytes.Repeat([]byte("0123456789"), pieceBytes), time.Now()
	if _, err := c.Write(sent); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(c, got); err != nil || !bytes.Equal(got, sent) {
		t.Errorf("other bytes came back: %v", err)
	}
	if took := time.Since(begin); took < roundTrip {
		t.Errorf("they came back after %v", took)
	}
	_ = c.Close()
	if err := l.close(); err != nil {
		t.Error(err)
	}
}
