package httpapi

import (
	"bytes"
	"cmp"
	"maps"
	"net/http"

	"github.com/miruvor/miruvor/internal/admission"
)

// counted is for a handler that changes nothing, and builds an answer of any length. Only a few of
// a caller run at once, and the answer is sent once there is memory for it.
func (a *api) counted(handle handler) handler { return a.countedIn(admission.Guesses, handle) }

// sized is counted for a report that must not wait for other requests, unless it is long.
func (a *api) sized(handle handler) handler { return a.countedIn(admission.NoTurns, handle) }

func (a *api) countedIn(turns admission.Resource, handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		var header http.Header
		var code int
		body, err := a.ledger.Body(r.Context(), turns, func() ([]byte, error) {
			built := &builtAnswer{header: w.Header().Clone()}
			err := handle(built, r)
			header, code = built.header, cmp.Or(built.code, http.StatusOK)
			return built.Bytes(), err
		})
		if err != nil {
			return err
		}
		maps.Copy(w.Header(), header)
		w.WriteHeader(code)
		_, _ = w.Write(body) // if this fails, the client is gone
		return nil
	}
}

// builtAnswer is an http.ResponseWriter that sends nothing.
type builtAnswer struct {
	bytes.Buffer
	header http.Header
	code   int
}

// Header implements http.ResponseWriter.
func (b *builtAnswer) Header() http.Header { return b.header }

// WriteHeader implements http.ResponseWriter.
func (b *builtAnswer) WriteHeader(code int) { b.code = code }
