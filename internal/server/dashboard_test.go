package server

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

// TestBrowsersGetAPage: at the same address, other programs get text. Pages of other
// sites may link to the page, but not load its resources.
func TestBrowsersGetAPage(t *testing.T) {
	p := newClientPort(t)
	defer func() {
		if err := p.clients.stop(time.Minute); err != nil {
			t.Error(err)
		}
	}()
	for _, test := range []struct {
		path   string
		header http.Header
		want   string
	}{
		{"/", http.Header{"Accept": {"text/html,*/*;q=0.8"}}, "<!doctype html>"},
		{"/", http.Header{"Accept": {"*/*"}}, "Miruvor "},
		{"/", http.Header{
			"Accept": {"text/html"}, "Sec-Fetch-Site": {"cross-site"},
			"Sec-Fetch-Mode": {"navigate"},
		}, "<!doctype html>"},
		{"/v1/cluster", http.Header{
			"Sec-Fetch-Site": {"cross-site"}, "Sec-Fetch-Mode": {"cors"},
		}, `"code": "cross_site"`},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.url+test.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header = test.header
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(text), test.want) {
			t.Errorf("%s with %v: %s, %v", test.path, test.header, text, err)
		}
	}
}
