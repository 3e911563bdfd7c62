package httpapi

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// The limits of the page of a stream.
const (
	streamKeysMax  = 1000
	streamBytesMax = 256 << 10
)

// streamWriteBytes is how much of a page is encoded before it is written.
const streamWriteBytes = 64 << 10

// stream answers with a range of any length, a line for each key, all at one revision.
// It reads the first page before it sends the header, so that an early error has its
// own status code; a later one is the last line.
func (a *api) stream(w http.ResponseWriter, r *http.Request, req kv.RangeRequest) error {
	s := stream{rc: http.NewResponseController(w), req: req, limit: req.Limit}
	defer func() { s.held.Release() }()
	ctx := admission.ForStream(r.Context())
	page, err := s.next(ctx, a)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, page.Revision)
	s.req.Revision = snapshotOf(&req, &page)
	beginNDJSON(w)
	if r.Method == http.MethodHead {
		return nil
	}
	rest := kv.WithContinuation(ctx)
	for s.send(w, &page) {
		page = kv.RangeResponse{} // the next may have to wait for its memory
		if page, err = s.next(rest, a); err != nil {
			s.end(w, r, err)
			return err
		}
	}
	return nil
}

func beginNDJSON(w http.ResponseWriter) {
	header := w.Header()
	header["Content-Type"] = []string{kvjson.NDJSONType}
	header["X-Content-Type-Options"] = noSniff
	w.WriteHeader(http.StatusOK)
}

// stream is an NDJSON response in progress.
type stream struct {
	rc *http.ResponseController
	// req is the request for the rest of the range.
	req kv.RangeRequest
	// limit is how many keys may still be sent, if there is a limit.
	limit int
	buf   []byte
	// held is the memory of the last page.
	held *admission.Hold
}

// next reads the next page.
func (s *stream) next(ctx context.Context, a *api) (resp kv.RangeResponse, err error) {
	page := s.req
	page.WantCount = false
	page.BytesMax = streamBytesMax
	page.Limit = streamKeysMax
	if s.req.Limit > 0 {
		page.Limit = min(streamKeysMax, s.limit)
	}
	if cap(s.buf) > streamBytesMax { // the ledger counts only the page
		s.buf = nil
	}
	s.held.Release()
	resp, s.held, err = a.readPage(ctx, page)
	return resp, err
}

// send writes page and reports whether there is more to send.
func (s *stream) send(w http.ResponseWriter, page *kv.RangeResponse) bool {
	s.buf = slices.Grow(s.buf, min(jsonBytesOf(page), 2*streamWriteBytes))
	for i := range page.KVs {
		if len(s.buf) >= streamWriteBytes && !s.write(w) {
			return false
		}
		s.buf = kvjson.AppendKeyValue(s.buf, &page.KVs[i], s.req.KeysOnly)
		s.buf = append(s.buf, '\n')
	}
	if !s.write(w) || !page.More {
		return false
	}
	if s.req.Limit > 0 {
		if s.limit -= len(page.KVs); s.limit <= 0 {
			return false
		}
	}
	s.req.Range = after(s.req, page.KVs[len(page.KVs)-1].Key)
	return true
}

// write sends and empties the buffer, and reports whether the client still receives.
func (s *stream) write(w http.ResponseWriter) bool {
	if _, err := w.Write(s.buf); err != nil {
		return false
	}
	s.buf = s.buf[:0]
	_ = s.rc.Flush() // a writer without a connection, as in tests, refuses
	return true
}

// end makes err the last line: {"error":{…}}, a problem document.
func (s *stream) end(w http.ResponseWriter, r *http.Request, err error) {
	p, _ := problemOf(r, err)
	line, err := json.Marshal(map[string]kvjson.Problem{"error": p})
	if err != nil {
		panic(err) // a struct of strings always has a JSON form
	}
	s.buf = append(line, '\n')
	s.write(w)
}
