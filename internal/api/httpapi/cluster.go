package httpapi

import (
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// clusterAPI serves the nodes, shards and alarms of the cluster.
type clusterAPI struct {
	*api
	maintainer kv.Maintainer
	nodes      kv.NodeAdmin
	refreshMap func(context.Context) error
}

// briefTenantsMax bounds the tenants in a brief view.
const briefTenantsMax = 20

// cluster handles GET /v1/cluster: the cluster as all its nodes see it.
func (a *clusterAPI) cluster(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "brief")
	brief := q.flag("brief")
	view, err := a.view(r, q)
	if err != nil {
		return err
	}
	if brief {
		view.KeepTenantsInTrouble(briefTenantsMax)
	}
	a.recordRevision(w, r, view.Revision)
	return answerJSON(w, r, view)
}

// listShards handles GET /v1/shards: the shards of the whole cluster.
func (a *clusterAPI) listShards(w http.ResponseWriter, r *http.Request) error {
	view, err := a.view(r, parseQuery(r))
	if err != nil {
		return err
	}
	a.recordRevision(w, r, view.Revision)
	return answerJSON(w, r, overview.Shards{Shards: view.Shards})
}

// view returns the combined status of all nodes.
func (a *clusterAPI) view(r *http.Request, q *query) (overview.View, error) {
	if q.err != nil {
		return overview.View{}, q.err
	}
	statuses, err := a.maintainer.Statuses(r.Context())
	if err != nil {
		return overview.View{}, err
	}
	return overview.Merge(statuses), nil
}
