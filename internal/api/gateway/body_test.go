package gateway_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
)

// A body of unknown length that gets no memory is refused as overload, and its stream ends.
func TestBodyWithoutMemoryIsRefused(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{RequestTimeout: 10 * time.Millisecond})
	ledger.SetSize(admission.Messages, 1<<20)
	ledger.Open(t.Context(), admission.Messages).Set(1 << 20)
	_, g := newGatewayWith(t, ledger)
	for _, path := range []string{"/v3/kv/put", "/v3/watch"} {
		body := io.MultiReader(strings.NewReader(`{"key":"` + strings.Repeat("A", 50<<10) + `"}`))
		answer := httptest.NewRecorder()
		g.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), "POST", path, body))
		if answer.Code != http.StatusTooManyRequests {
			t.Errorf("%s: %d %s", path, answer.Code, answer.Body)
		}
	}
}
