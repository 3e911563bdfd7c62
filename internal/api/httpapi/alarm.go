package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// listAlarms handles GET /v1/alarms.
func (a *clusterAPI) listAlarms(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	alarms, err := a.maintainer.Alarms(r.Context())
	if err != nil {
		return err
	}
	return a.answerAlarms(w, r, alarms)
}

// clearAlarms handles DELETE /v1/alarms[?node=NODE][&kind=K]: it clears the matching
// raised alarms and returns them.
func (a *clusterAPI) clearAlarms(w http.ResponseWriter, r *http.Request) error {
	fits, err := a.alarmsOf(r)
	if err != nil {
		return err
	}
	alarms, err := a.maintainer.Alarms(r.Context())
	if err != nil {
		return err
	}
	var cleared []kv.Alarm
	for _, alarm := range alarms {
		if !fits(alarm) {
			continue
		}
		changed, err := a.maintainer.ClearAlarm(r.Context(), alarm)
		if err != nil {
			return err
		}
		if !changed && auth.BoundShard(r.Context()).IsTenant() {
			if left, _ := a.maintainer.Alarms(r.Context()); slices.Contains(left, alarm) {
				return kv.Invalid("the alarm of node %d is the cluster's: only root can disarm "+
					"it, without --tenant", uint64(alarm.Node))
			}
		}
		cleared = append(cleared, alarm)
	}
	return a.answerAlarms(w, r, cleared)
}

// alarmsOf returns the filter of a query, which matches all alarms if it names nothing.
func (a *clusterAPI) alarmsOf(r *http.Request) (func(kv.Alarm) bool, error) {
	q := parseQuery(r, "node", "kind")
	var node kv.NodeID
	if text := q.values.Get("node"); strings.Trim(text, "+-0123456789") == "" {
		node = kv.NodeID(q.number("node", nodeMax)) // which may have left the cluster
	} else if q.err == nil {
		var named kv.NodeStatus
		named, q.err = a.lookUpNode(r.Context(), text)
		node = named.ID
	}
	var kind kv.AlarmKind
	if q.values.Has("kind") && q.err == nil {
		q.err = kind.UnmarshalText([]byte(q.values.Get("kind")))
	}
	return func(alarm kv.Alarm) bool {
		return (node == 0 || alarm.Node == node) && (kind == 0 || alarm.Kind == kind)
	}, q.err
}

// nodeMax is far more than the id of any node.
const nodeMax = 1 << 53

func (a *clusterAPI) answerAlarms(w http.ResponseWriter, r *http.Request, alarms []kv.Alarm) error {
	shards, err := a.users.OmittedTenants(r.Context(), true)
	if err != nil {
		return err
	}
	j := kvjson.NewAlarms(alarms)
	for i := range shards {
		if s := &shards[i]; len(s.State.Alarms) > s.State.Inherited {
			own := s.State.Alarms[:len(s.State.Alarms)-s.State.Inherited]
			j.Tenants = append(j.Tenants, kvjson.TenantAlarms{Name: s.Name, Alarms: own})
		}
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, j)
}
