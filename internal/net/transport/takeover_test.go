package transport

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestEtcdIsToldFromAClientPort(t *testing.T) {
	for path, want := range map[string]error{"/raft/probing": ErrEtcdPeer, "/v1": errHTTPAnswer} {
		mux := http.NewServeMux()
		mux.HandleFunc(path, func(http.ResponseWriter, *http.Request) {})
		server := httptest.NewServer(mux)
		opts := Options{Self: wire.Node{Name: "\n"}} // the server answers at the end of a line
		_, _, err := AskForReport(t.Context(), opts, server.Listener.Addr().String())
		if server.Close(); !errors.Is(err, want) {
			t.Errorf("with %s: got %v, want %v", path, err, want)
		}
	}
}
