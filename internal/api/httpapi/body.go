package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// identityCoding is the name for no content coding.
const identityCoding = "identity"

// readBody reads the whole body, up to bytesMax bytes. It refuses a compressed one,
// which would otherwise be stored compressed without notice.
func readBody(w http.ResponseWriter, r *http.Request, bytesMax int) ([]byte, error) {
	if coding := r.Header.Get("Content-Encoding"); coding != "" &&
		!strings.EqualFold(coding, identityCoding) {
		w.Header().Set("Accept-Encoding", identityCoding)
		return nil, problemError{kvjson.UnsupportedEncoding.New(fmt.Sprintf(
			"Content-Encoding is %q; send the body as it is, without that header", coding))}
	}
	size := r.ContentLength
	if size > int64(bytesMax) {
		return nil, fmt.Errorf("%w: the body is %d bytes, the limit is %d",
			kv.ErrTooLarge, size, bytesMax)
	}
	var body []byte
	var err error
	if size >= 0 {
		body = make([]byte, size)
		_, err = io.ReadFull(r.Body, body)
	} else {
		body, err = io.ReadAll(http.MaxBytesReader(w, r.Body, int64(bytesMax)))
	}
	var tooLarge *http.MaxBytesError
	switch {
	case errors.As(err, &tooLarge):
		return nil, fmt.Errorf("%w: the body is more than %d bytes", kv.ErrTooLarge, bytesMax)
	case errors.Is(err, kv.ErrTooManyRequests):
		return nil, err
	case err != nil:
		return nil, kv.Invalid("the body cannot be read: %v", err)
	}
	return body, nil
}

// readJSON reads a small body into the struct that into points at.
func readJSON(w http.ResponseWriter, r *http.Request, into any) error {
	return decodeBody(w, r, into, bodyBytesMax)
}

// readLongJSON is readJSON for a body of up to bytesMax. It waits for the memory of a long one.
func (a *api) readLongJSON(w http.ResponseWriter, r *http.Request, into any, bytesMax int) error {
	const copies = 3 // as read, as decoded, and while it is decoded
	size := r.ContentLength
	if size < 0 {
		size = int64(bytesMax)
	}
	if size > bodyBytesMax && size <= int64(bytesMax) {
		held, err := a.ledger.AwaitMessage(r.Context(), copies*size)
		if err != nil {
			return err
		}
		held.ReleaseAfter(r.Context())
	}
	return decodeBody(w, r, into, bytesMax)
}

func decodeBody(w http.ResponseWriter, r *http.Request, into any, bytesMax int) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	body, err := readBody(w, r, bytesMax)
	if err != nil {
		return err
	}
	return kvjson.Decode(body, into)
}

// requireEmpty refuses a request with a query, or with a body that is not an empty
// object.
func requireEmpty(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	body, err := readBody(w, r, bodyBytesMax)
	if err != nil || len(body) == 0 {
		return err
	}
	return kvjson.Decode(body, &struct{}{})
}
