package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// Reconnect delays for an EventSource, unless the problem specifies one.
const (
	reconnectPause = time.Second
	// compactedPause is the pause before an EventSource asks for a compacted revision
	// again, until its page starts over.
	compactedPause = 10 * time.Second
)

// isEventSource reports whether a client accepts server-sent events by name, as an
// EventSource does.
func isEventSource(header http.Header) bool {
	quality, named := accepted(header["Accept"], eventStreamType)
	return named && quality > 0
}

// postpone answers an EventSource whose watch can't begin now because of err. It sends a
// stream with the reason and the time to reconnect. After any status but 200 an
// EventSource gives up permanently (WHATWG HTML, 9.2.3), which is right only for
// permanent errors. postpone returns err if it must still be answered or logged. It
// returns nil for temporary errors, which the client keeps retrying.
func (a *api) postpone(w http.ResponseWriter, r *http.Request, err error) error {
	p, retryAfterSeconds := problemOf(r, err)
	pause := max(reconnectPause, time.Duration(retryAfterSeconds)*time.Second)
	name := "problem"
	message, failed := json.Marshal(map[string]kvjson.Problem{"error": p})
	if failed != nil {
		panic(failed) // a struct of strings always has a JSON form
	}
	switch {
	case p.Compacted != 0:
		name, pause = "compacted", compactedPause
		message = kvjson.AppendCompacted(nil, p.Compacted)
	case p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests:
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	beginStream(w, false)
	if p.Status != http.StatusInternalServerError {
		err = nil
	}
	if r.Method == http.MethodHead {
		return err
	}
	if last := r.Header.Get(lastEventID); last != "" {
		_, _ = fmt.Fprintf(w, "id: %s\n", last) // or the client forgets it, see watcher.from
	}
	_, _ = fmt.Fprintf(w, "retry: %d\nevent: %s\ndata: %s\n\n", pause.Milliseconds(), name, message)
	return err
}
