package etcdclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/miruvor/miruvor/internal/follow"
)

func TestMetrics(t *testing.T) {
	for page, want := range map[string]follow.Metrics{
		"etcd_debugging_mvcc_watcher_total 1e+06": {Watches: 2e6},
		"miruvor_ready 1":                         {},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintln(w, page)
		}))
		c, err := New(Options{Endpoints: []string{s.URL, s.URL}})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := c.Metrics(t.Context()); got != want || err != nil {
			t.Errorf("%q: %+v, %v", page, got, err)
		}
		c.surveys.latest().channels[0].proxied = true
		if got, err := c.Metrics(t.Context()); got.Watches != 0 || err != nil {
			t.Errorf("%q behind a proxy: %+v, %v", page, got, err)
		}
		c.Close()
		s.Close()
	}
}
