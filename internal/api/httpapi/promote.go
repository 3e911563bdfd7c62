package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// Promoter promotes a cluster that follows another one.
type Promoter interface {
	Promote(ctx context.Context, req follow.Request) (follow.Result, error)
}

// promote handles POST /v1/promote. It has no timeout, since it compares all keys first.
func (a *api) promote(cluster Promoter) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(a.draining, cancel)()
		if a.users != nil {
			soon, cancel := context.WithTimeout(ctx, a.timeout)
			defer cancel()
			if err := a.users.RequireRoot(soon, "promote the cluster"); err != nil {
				return err
			}
		}
		var req follow.Request
		switch err := readJSON(w, r, &req); {
		case err != nil:
			return err
		case cluster == nil:
			return kv.Invalid("this store can't follow another one")
		}
		response := http.NewResponseController(w)
		_ = response.SetWriteDeadline(time.Time{}) // fails only without a connection
		result, err := cluster.Promote(ctx, req)
		_ = response.SetWriteDeadline(time.Now().Add(writeTimeout))
		if err != nil {
			return err
		}
		a.recordRevision(w, r, result.Revision)
		return answerLine(w, r, http.StatusOK, result)
	}
}
