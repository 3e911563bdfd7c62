package dashboard_test

import (
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/dashboard"
)

// request sends one to the page's handler, behind which another answers "next".
func request(method, path, accept string) *http.Response {
	next := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "next")
	})
	r := httptest.NewRequest(method, path, nil)
	if accept != "" {
		r.Header.Set("Accept", accept)
	}
	w := httptest.NewRecorder()
	dashboard.New(next).ServeHTTP(w, r)
	return w.Result()
}

func body(t *testing.T, resp *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

const browser = "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"

// TestOnlyBrowsersGetThePage: programs get what they got before there was one.
func TestOnlyBrowsersGetThePage(t *testing.T) {
	for _, test := range []struct {
		method, path, accept string
		page                 bool
	}{
		{"GET", "/", browser, true},
		{"HEAD", "/", browser, true},
		{"GET", "/", "*/*", false}, // curl
		{"GET", "/", "", false},
		{"GET", "/", "text/*", false},
		{"GET", "/", "text/html, image/gif, image/jpeg, *; q=.2, */*; q=.2", false}, // Java
		{"GET", "/", "text/html", true},
		{"GET", "/", "application/json, text/html;q=0", false},
		{"POST", "/", browser, false},
		{"GET", "/v1/kv/dashboard", browser, false},
		{"GET", "/dashboard/", browser, false},
		{"GET", "/dashboard/other.js", browser, false},
		{"GET", "/dashboard/main.js", "*/*", true},
	} {
		resp := request(test.method, test.path, test.accept)
		text := body(t, resp)
		if got := resp.Header.Get("Etag") != ""; got != test.page || got == (text == "next") {
			t.Errorf("%s %s with Accept %q: the page's: %v, %.20q", test.method, test.path,
				test.accept, got, text)
		}
	}
}

func TestPageIsClosedToOthers(t *testing.T) {
	header := request("GET", "/", browser).Header
	policy := header.Get("Content-Security-Policy")
	for _, want := range []string{
		"default-src 'none'", "script-src 'self';", "frame-ancestors 'none'", "base-uri 'none'",
	} {
		if !strings.Contains(policy, want) {
			t.Errorf("the policy lacks %s: %s", want, policy)
		}
	}
	if strings.Contains(policy, "unsafe") || header.Get("X-Content-Type-Options") != "nosniff" ||
		header.Get("X-Frame-Options") != "DENY" {
		t.Errorf("headers: %v", header)
	}
}

// bytesMax is what all files may have together.
const bytesMax = 200 << 10

// foreign is what makes HTML or code of text, or leads to another site.
var foreign = regexp.MustCompile(`innerHTML|outerHTML|insertAdjacentHTML|document\.write|` +
	`\beval\(|new Function|https?://(?:[^w]|w[^w])|style=|\son[a-z]+="`)

// TestFiles: the files are small, refer only to each other, and make no HTML of text.
func TestFiles(t *testing.T) {
	size := 0
	named := regexp.MustCompile(`(?:from '|="dashboard/)([a-z./]+)`)
	err := fs.WalkDir(os.DirFS("static"), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(filepath.Join("static", path))
		if err != nil {
			return err
		}
		size += len(text)
		if found := foreign.Find(text); found != nil {
			t.Errorf("%s has %s", path, found)
		}
		for _, m := range named.FindAllStringSubmatch(string(text), -1) {
			target := filepath.ToSlash(filepath.Join("/dashboard", filepath.Dir(path), m[1]))
			if request("GET", target, "").Header.Get("Etag") == "" {
				t.Errorf("%s refers to %s, which is not there", path, m[1])
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if size > bytesMax {
		t.Errorf("the page has %d bytes, at most %d", size, bytesMax)
	}
}
