package httpapi

import (
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
)

// Comparer compares all replicas now, and reports its progress in shards.
type Comparer func(ctx context.Context, progress func(done, all int)) (kv.Comparison, error)

type comparisonReport struct {
	kv.Comparison
	revision kv.Revision
}

func (r comparisonReport) CurrentRevision() kv.Revision { return r.revision }

// compareReplicas handles POST /v1/compare.
func (a *api) compareReplicas(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	if a.comparer == nil {
		return noRoute(w, r)
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	if err := a.users.RequireRoot(ctx, "compare the replicas"); err != nil {
		return err
	}
	return a.runJob(w, r, func(ctx context.Context, p *inspect.Progress) (jobReport, error) {
		result, err := a.comparer(ctx, func(done, all int) {
			p.Done.Store(int64(done))
			p.Total.Store(int64(all))
		})
		return comparisonReport{result, a.lastSeen(r)}, err
	})
}
