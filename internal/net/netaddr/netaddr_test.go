package netaddr

import (
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestPeer(t *testing.T) {
	for text, want := range map[string]string{
		"https://b:1, http://a:2/,http://b:1": "a:2,b:1",
		"http://[fe80::1%25eth0]:0":           "[fe80::1%eth0]:0",
		"unixs://localhost:1,unix:/run/s":     "unix:///run/s,unix://localhost:1",
		"unix:s":                              "unix://s",
		"a:1":                                 "",
		"http://a":                            "",
		"http://a:1/path":                     "",
		"unix://":                             "",
	} {
		urls, err := ParseList(text)
		if got := Peer(urls); got != want || (err == nil) != (Check(got) == nil) {
			t.Errorf("%s is %q, %v; want %q", text, got, err, want)
		}
		if again := Peer(Split(want)); again != want {
			t.Errorf("%q comes back as %q", want, again)
		}
	}
}

func TestOnlyDeadSocketsAreReplaced(t *testing.T) {
	t.Chdir(t.TempDir())
	u := URL{Addr: "s", Unix: true}
	for range 2 {
		l, err := u.Listen(false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := u.Listen(false); err == nil {
			t.Error("a socket in use was replaced")
		}
		conn, err := Dial(t.Context(), "unix://a,unix://s,unix://z", netip.Addr{})
		if err != nil {
			t.Fatal(err)
		}
		conn.Close()
		l.(*net.UnixListener).SetUnlinkOnClose(false) // as after kill -9
		l.Close()
	}
	if err := os.WriteFile("file", []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (URL{Addr: "file", Unix: true}).Listen(false); err == nil {
		t.Error("a file was replaced")
	}
}

func TestSource(t *testing.T) {
	got := Source("n1:1,127.0.0.1:1,0.0.0.0:1,10.0.0.1:1,10.0.0.2:1")
	if got.String() != "10.0.0.1" {
		t.Errorf("got %v", got)
	}
}
