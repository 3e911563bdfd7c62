package httpapi_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
)

func TestFolderOfLongKeysIsShortAndCounted(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{})
	api := httpapi.New(kvfake.New(), httpapi.Options{Ledger: ledger})
	for i := range 100 {
		do(api, "PUT", fmt.Sprintf("/v1/kv/%010000d", i), "")
	}
	var page kvjson.Folder
	err := json.Unmarshal(do(api, "GET", "/v1/folders", "").Body.Bytes(), &page)
	if err != nil || len(page.Entries) != 27 || page.Next == nil {
		t.Errorf("the page has %d entries: %v", len(page.Entries), err)
	}
	// The context of this request never ends, so it keeps its memory.
	if ledger.Open(t.Context(), admission.Answers).Try(ledger.Size(admission.Answers) - 256<<10) {
		t.Error("the page is not counted")
	}
}

// Reads keep their turns while they wait for a leader, which is when metrics matter most.
func TestMetricsDoNotWaitForReads(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{})
	api := httpapi.New(kvfake.New(),
		httpapi.Options{Ledger: ledger, Registry: prometheus.NewRegistry()})
	ledger.Open(t.Context(), admission.Guesses).Set(ledger.Size(admission.Guesses))
	got := do(api, "GET", "/metrics", "")
	if got.Code != http.StatusOK || !strings.Contains(got.Body.String(), "promhttp") {
		t.Errorf("%d: %s", got.Code, got.Body)
	}
}
