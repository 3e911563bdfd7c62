package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"

	dns "golang.org/x/net/dns/dnsmessage"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// answer knows a cluster "x" of a.test and b.test, with TLS. Only a.test has an address.
func answer(q dns.Question) (records []dns.Resource) {
	add := func(body dns.ResourceBody) {
		header := dns.ResourceHeader{Name: q.Name, Class: q.Class}
		records = append(records, dns.Resource{Header: header, Body: body})
	}
	switch name := q.Name.String(); {
	case name == "_etcd-server-ssl-x._tcp.test.":
		add(&dns.SRVResource{Target: dns.MustNewName("b.test."), Port: 1})
		add(&dns.SRVResource{Target: dns.MustNewName("a.test."), Port: 1})
	case name == "a.test." && q.Type == dns.TypeA:
		add(&dns.AResource{A: [4]byte{127, 0, 0, 7}})
	}
	return records
}

func newResolver(t *testing.T) *net.Resolver {
	server, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { server.Close(); serving.Wait() })
	serving.Go(func() {
		for buf := make([]byte, 1500); ; {
			var m dns.Message
			n, from, err := server.ReadFrom(buf)
			if err != nil || m.Unpack(buf[:n]) != nil {
				return
			}
			m.Response, m.Authoritative, m.Answers = true, true, answer(m.Questions[0])
			packet, _ := m.Pack()
			_, _ = server.WriteTo(packet, from)
		}
	})
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", server.LocalAddr().String())
	}
	return &net.Resolver{PreferGo: true, Dial: dial}
}

func TestSRVRecords(t *testing.T) {
	for _, test := range []struct{ suffix, own, want string }{
		{"x", "127.0.0.7:1", "b.test:1=https://b.test:1,me=https://a.test:1<nil>"},
		{"x", "b.test:1", "a.test:1=https://a.test:1,me=https://b.test:1<nil>"},
		{"x", "a.test:2", "one SRV record of test must lead to"},
		{"", "a.test:1", "test has no SRV records"},
	} {
		s := Settings{Domain: "test", Suffix: test.suffix, Resolver: newResolver(t)}
		self := Self{Name: "me", URLs: netaddr.Split(test.own)}
		got := fmt.Sprint(s.Members(t.Context(), self, slog.New(slog.DiscardHandler)))
		if !strings.Contains(got, test.want) {
			t.Errorf("%+v: %s", test, got)
		}
	}
}
