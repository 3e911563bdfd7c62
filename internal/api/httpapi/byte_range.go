package httpapi

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// part is the byte range [first, end) of a value.
type part struct{ first, end int }

// partOf returns the part of a value that a GET selects by Range (RFC 9110, 14.2). It
// returns nil for the whole value: also if If-Range names another version, and for
// anything but a single range of bytes, which a server may ignore. It refuses an empty
// range.
func partOf(w http.ResponseWriter, r *http.Request, pair *kv.KeyValue) (*part, error) {
	wanted := r.Header["Range"]
	if len(wanted) != 1 || r.Method != http.MethodGet {
		return nil, nil
	}
	if only := r.Header["If-Range"]; only != nil && only[0] != etag(pair.ModRevision) {
		return nil, nil
	}
	size := len(pair.Value)
	p, ok := parseRange(wanted[0], size)
	switch {
	case !ok:
		return nil, nil
	case p.first >= p.end:
		w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", size))
		return nil, problemError{kvjson.RangeNotSatisfiable.New(
			fmt.Sprintf("Range is %q, the value has %d bytes", wanted[0], size))}
	}
	return &p, nil
}

// parseRange reads bytes=FIRST-LAST, bytes=FIRST- or bytes=-LENGTH.
func parseRange(header string, size int) (p part, ok bool) {
	unit, set, _ := strings.Cut(header, "=")
	first, last, dashed := strings.Cut(strings.Trim(set, " \t"), "-")
	if !strings.EqualFold(unit, "bytes") || !dashed || !isDigits(first) || !isDigits(last) ||
		first+last == "" {
		return part{}, false
	}
	from, to := decimal(first), decimal(last)
	switch {
	case first == "":
		return part{size - min(to, size), size}, true
	case last == "":
		return part{from, size}, true
	}
	return part{from, min(to, size-1) + 1}, to >= from
}

func isDigits(s string) bool { return strings.Trim(s, "0123456789") == "" }

// decimal returns the number, or a very large one if it is too long.
func decimal(digits string) int {
	n, err := strconv.ParseInt(digits, 10, 32)
	if err != nil {
		return 1<<31 - 2
	}
	return int(n)
}

// sendPart answers with a part of a value.
func sendPart(w http.ResponseWriter, p part, value []byte) {
	header := w.Header()
	header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", p.first, p.end-1, len(value)))
	header.Set("Content-Length", strconv.Itoa(p.end-p.first))
	w.WriteHeader(http.StatusPartialContent)
	_, _ = w.Write(value[p.first:p.end])
}
