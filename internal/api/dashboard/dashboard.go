// Package dashboard serves a web UI for the cluster and its keys.
//
// It owns the page's files (static/), which are served as they are, and no data: the
// page does everything by the HTTP API, with the rights of the user who has signed in.
//
//	browser ──> gateway (refuses pages of other sites) ──> dashboard ──> httpapi
//
// static/main.js lists the pages. They are in cluster/, requests/ and keys/, and share lib/.
// clients/dashboard has their tests, and checks their types, which are JSDoc comments.
//
// Invariants:
//
//  1. "/" serves the page only to clients that ask for HTML. Others get the API's response.
//  2. The page loads nothing from elsewhere and runs only its own scripts, enforced by
//     its Content-Security-Policy.
//  3. Stored data is always shown as text, never rendered as HTML.
package dashboard

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"mime"
	"net/http"
	"path"
	"strconv"
	"strings"
	"time"
)

//go:embed static
var static embed.FS

// Kinds returns the script with the names of the fields of Kubernetes' objects.
func Kinds() string {
	script, err := static.ReadFile("static/keys/kinds.js")
	if err != nil {
		panic(err) // it is compiled in
	}
	return strings.ReplaceAll(string(script), "\r", "") // a checkout may have added them
}

// filesPath begins the paths of all files but the page itself.
const filesPath = "/dashboard/"

const securityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; " +
	"img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// handler serves the dashboard and passes other requests to next.
type handler struct {
	files map[string]*file
	next  http.Handler
}

type file struct {
	content         []byte
	mediaType, etag string
}

// New returns a handler that serves the page. Other requests go to next untouched.
func New(next http.Handler) http.Handler {
	h := &handler{files: map[string]*file{}, next: next}
	if err := fs.WalkDir(static, "static", h.add); err != nil {
		panic(err) // they are compiled in
	}
	return h
}

// add is the fs.WalkDirFunc that adds a file of static.
func (h *handler) add(name string, entry fs.DirEntry, err error) error {
	if err != nil || entry.IsDir() {
		return err
	}
	content, err := static.ReadFile(name)
	sum := sha256.Sum256(content)
	h.files[filesPath+strings.TrimPrefix(name, "static/")] = &file{
		content: content, mediaType: mediaTypes[path.Ext(name)],
		etag: strconv.Quote(hex.EncodeToString(sum[:8])),
	}
	return err
}

// mediaTypes replaces package mime, whose results depend on the machine.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f := h.files[r.URL.Path]
	if r.URL.Path == "/" && wantsHTML(r.Header) {
		f = h.files[filesPath+"index.html"]
	}
	if f == nil || r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.next.ServeHTTP(w, r)
		return
	}
	header := w.Header()
	header.Set("Content-Type", f.mediaType)
	header.Set("Content-Security-Policy", securityPolicy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("X-Frame-Options", "DENY")
	header.Set("Referrer-Policy", "no-referrer")
	header.Set("Cross-Origin-Opener-Policy", "same-origin")
	header.Set("Vary", "Accept")
	header.Set("Cache-Control", "no-cache") // a browser asks whether the ETag is still right
	header.Set("ETag", f.etag)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(f.content))
}

// wantsHTML reports whether the Accept header looks like a browser's navigation. Java's
// HttpURLConnection also lists HTML in every request, but lists GIF too, which browsers
// don't.
func wantsHTML(header http.Header) bool {
	wanted := false
	for item := range strings.SplitSeq(strings.Join(header["Accept"], ","), ",") {
		switch mediaType, params, _ := mime.ParseMediaType(item); mediaType {
		case "image/gif":
			return false
		case "text/html":
			quality, err := strconv.ParseFloat(params["q"], 64)
			wanted = err != nil || quality > 0
		}
	}
	return wanted
}
