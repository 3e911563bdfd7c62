package gateway

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// check is a named part of /livez or /readyz.
type check struct {
	name string
	run  func(ctx context.Context) error
}

// live returns the liveness checks. A node that fails one needs a restart.
func (c *checker) live() []check {
	return []check{{"serializable_read", func(ctx context.Context) error {
		// A node that waits for its cluster must not be restarted for it.
		err := c.checkRead(true)(ctx)
		if errors.Is(err, kv.ErrNotReady) || errors.Is(err, kv.ErrNoLeader) {
			return nil
		}
		return err
	}}}
}

// ready returns the readiness checks: etcd's, plus "leaders", because some shards may
// work while others have no leader.
func (c *checker) ready() []check {
	return []check{
		{"data_corruption", c.checkCorruption},
		{"serializable_read", c.checkRead(true)},
		{"linearizable_read", c.checkRead(false)},
		{"non_learner", c.checkVoter},
		{"leaders", c.checkLeaders},
	}
}

// checkVoter fails on a node whose directory is new: it has no data yet.
func (c *checker) checkVoter(ctx context.Context) error {
	status, err := c.store.Status(ctx)
	if err == nil && status.IsLearner() {
		err = fmt.Errorf("%w: it is still a learner", kv.ErrNotReady)
	}
	return err
}

func (c *checker) checkLeaders(ctx context.Context) error {
	status, err := c.store.Status(ctx)
	if err == nil && !status.Ready {
		err = fmt.Errorf("%w: waiting for %s", kv.ErrNotReady, status.Waiting)
	}
	return err
}

func (c *checker) checkRead(serializable bool) func(context.Context) error {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		return c.read(ctx, serializable)
	}
}

func (c *checker) checkCorruption(ctx context.Context) error {
	alarms, err := c.alarms(ctx)
	if err != nil {
		return err
	}
	for _, alarm := range alarms {
		if alarm.Kind == kv.AlarmCorrupt {
			return fmt.Errorf("alarm activated: %s", pb.AlarmType_CORRUPT)
		}
	}
	return nil
}

// serveChecks runs checks, except those that the query excludes. The response lists
// their results if one failed or the query has verbose.
func serveChecks(checks []check) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		excluded := query["exclude"]
		if slices.Contains(excluded, "linearizable_read") { // in etcd, no other needs a leader
			excluded = append(excluded, "leaders")
		}
		report, healthy := runChecks(r.Context(), slices.DeleteFunc(slices.Clone(checks),
			func(c check) bool { return slices.Contains(excluded, c.name) }))
		if !healthy {
			http.Error(w, report, http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if !query.Has("verbose") {
			report = ""
		}
		_, _ = fmt.Fprintf(w, "%sok\n", report)
	}
}

// serveCheck runs one check, even if the query excludes it.
func serveCheck(c check) http.HandlerFunc {
	serve := serveChecks([]check{c})
	return func(w http.ResponseWriter, r *http.Request) {
		whole := r.URL.Query()
		whole.Del("exclude")
		r = r.Clone(r.Context())
		r.URL.RawQuery = whole.Encode()
		serve(w, r)
	}
}

// failureGrace is how long the other checks may continue after one has failed: the result
// is known, and load balancers wait for only a second or two.
const failureGrace = 100 * time.Millisecond

var errGivenUp = errors.New("not waited for, because another check failed")

// runChecks runs checks concurrently. It returns a report, and whether all passed.
func runChecks(ctx context.Context, checks []check) (report string, healthy bool) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	problems := make([]error, len(checks))
	var running sync.WaitGroup
	for i, c := range checks {
		running.Go(func() {
			err := c.run(ctx)
			switch {
			case err != nil && context.Cause(ctx) == errGivenUp:
				err = errGivenUp
			case err != nil:
				time.AfterFunc(failureGrace, func() { cancel(errGivenUp) })
			}
			problems[i] = err
		})
	}
	running.Wait()
	var lines strings.Builder
	healthy = true
	for i, c := range checks {
		if problems[i] != nil {
			healthy = false
			fmt.Fprintf(&lines, "[-]%s failed: %v\n", c.name, problems[i])
		} else {
			fmt.Fprintf(&lines, "[+]%s ok\n", c.name)
		}
	}
	return lines.String(), healthy
}
