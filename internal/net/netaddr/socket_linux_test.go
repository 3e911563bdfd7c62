package netaddr

import (
	"net"
	"net/netip"
	"strings"
	"testing"
)

// TestDialFromSource needs Linux, where all of 127.0.0.0/8 is local.
func TestDialFromSource(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for source, want := range map[string]string{
		"127.0.0.2": "127.0.0.2:", "203.0.113.9": "127.0.0.1:", "::1": "127.0.0.1:",
	} {
		conn, err := Dial(t.Context(), l.Addr().String(), netip.MustParseAddr(source))
		if err != nil {
			t.Fatalf("from %s: %v", source, err)
		}
		if got := conn.LocalAddr().String(); !strings.HasPrefix(got, want) {
			t.Errorf("from %s: got %s, want %s", source, got, want)
		}
		_ = conn.Close() // nothing was written
	}
}
