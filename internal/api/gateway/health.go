package gateway

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// checker checks the health of a node and its cluster.
type checker struct {
	store   kv.Store
	maint   kv.Maintainer
	timeout time.Duration
	metrics healthMetrics
}

// healthAnswer is the answer of /health.
type healthAnswer struct {
	Health string `json:"health"`
	Reason string `json:"reason"`
}

// serveHealth handles GET /health. With serializable=true it checks only this node, and
// exclude=NOSPACE ignores that alarm.
func (c *checker) serveHealth(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	ctx, cancel := context.WithTimeout(r.Context(), c.timeout)
	defer cancel()
	answer := healthAnswer{Health: "true"}
	answer.Reason = c.problem(ctx, query["exclude"], query.Get("serializable") == "true")
	if answer.Reason != "" {
		answer.Health = "false"
	}
	body, err := json.Marshal(answer)
	switch {
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	case answer.Reason != "":
		c.metrics.failures.Inc()
		http.Error(w, string(body), http.StatusServiceUnavailable)
	default:
		c.metrics.successes.Inc()
		_, _ = w.Write(body)
	}
}

// problem returns the current problem, in etcd's words, "" if there is none.
func (c *checker) problem(ctx context.Context, excluded []string, serializable bool) string {
	status, err := c.store.Status(ctx)
	if err != nil {
		return "RANGE ERROR:" + err.Error()
	}
	for _, alarm := range status.Alarms {
		// A load balancer must keep the other nodes for those that can still write.
		isOthers := alarm.Kind == kv.AlarmNoSpace && status.PartlyFull && alarm.Node != status.Node
		name := pb.AlarmType(alarm.Kind).String()
		if !slices.Contains(excluded, name) && !isOthers {
			return "ALARM " + name
		}
	}
	if !serializable && c.maint.Standing().Leader == 0 {
		return "RAFT NO LEADER"
	}
	isFaulty := health.Findings(status.Findings).WhyUnready(status.Node) != ""
	if !serializable && (status.Joining || isFaulty) { // the read would not show it
		return "RANGE ERROR:waiting for " + status.Waiting
	}
	if err := c.read(ctx, serializable); err != nil {
		return "RANGE ERROR:" + err.Error()
	}
	return ""
}

// alarms returns the node's known alarms, without waiting for a leader: there may be
// none.
func (c *checker) alarms(ctx context.Context) ([]kv.Alarm, error) {
	status, err := c.store.Status(ctx)
	return status.Alarms, err
}

// read reads a single key, which need not exist: a search for an existing one could
// take long after many deletions. A serializable read uses only this node's data, so
// that another node's failure can't cause the restart of a healthy one.
func (c *checker) read(ctx context.Context, serializable bool) error {
	key := []byte{0}
	if serializable {
		status, err := c.store.Status(ctx)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(status.Shards, func(s kv.ShardStatus) bool {
			return !s.ID.IsSystem() && !s.Joining
		})
		switch found := health.Findings(status.Findings); {
		case found.NeedsRestart(status.Node):
			return fmt.Errorf("%w: a worker is stuck", kv.ErrTimeout) // status lacks its shards
		case found.Has(status.Node, health.WorkerStuck):
			return nil // so are those of all nodes
		case status.Follow != nil && status.Follow.State == kv.Copying:
			return nil // a restart would only begin the copy again
		case at >= 0 && len(status.Shards[at].Start) > 0:
			key = status.Shards[at].Start
		case at >= 0: // the first shard has key
		case !status.Joining:
			return nil // no user shard is assigned to this node
		default:
			return fmt.Errorf("%w: waiting for %s", kv.ErrNotReady, status.Waiting)
		}
	}
	req := kv.RangeRequest{
		Range: kv.PointRange(key), KeysOnly: true, Serializable: serializable,
	}
	_, err := c.store.Range(ctx, req)
	return err
}
