package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// The routes about the node, not about keys.

// status handles GET /v1/status.
func (a *api) status(w http.ResponseWriter, r *http.Request) error {
	status, err := a.store.Status(r.Context())
	if err != nil {
		return err
	}
	a.recordRevision(w, r, status.Revision)
	return answerJSON(w, r, kvjson.NewStatus(status))
}

func answerJSON(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	answer(w, r, http.StatusOK, kvjson.JSONType, append(body, '\n'))
	return nil
}

// metricsHandler handles GET /metrics.
func (a *api) metricsHandler(registry *prometheus.Registry) handler {
	expose := promhttp.InstrumentMetricHandler(registry,
		promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	return a.countedIn(admission.Scrapes, func(w http.ResponseWriter, r *http.Request) error {
		if err := a.users.RequireOutsider(r.Context(), "read metrics"); err != nil {
			return fmt.Errorf("%w; with tenants, only the port of --metrics is open to all", err)
		}
		setRevision(w.Header(), a.lastSeen(r))
		expose.ServeHTTP(w, r)
		return nil
	})
}

// pprofRoute begins the paths of profiles.
const pprofRoute = "/debug/pprof/"

// profile returns the handler of GET /debug/pprof/….
func (a *api) profile(profiles http.Handler) func(http.ResponseWriter, *http.Request) error {
	return func(w http.ResponseWriter, r *http.Request) error {
		if a.users != nil {
			if err := a.users.RequireRoot(r.Context(), "profile the node"); err != nil {
				return err
			}
		}
		setRevision(w.Header(), a.lastSeen(r))
		profiles.ServeHTTP(w, r)
		return nil
	}
}
