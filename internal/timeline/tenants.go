package timeline

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// tenantDelay is how long a tenant's samples wait to be saved. A thousand tenants would
	// otherwise add 4,000 writes a second.
	tenantDelay = 10 * time.Second
	// firstDelay replaces tenantDelay for a new leader. A node that keeps crashing would otherwise
	// save no times, and its tenants would never be compacted.
	firstDelay = time.Second
	// savesMax bounds the saves in flight that nobody waits for.
	savesMax = 32
)

// Node is a node's access to the tenants.
type Node interface {
	Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error)
	// EachLedTenant visits the tenants that this node leads, with their revisions and the time at
	// which these were current. It sends no message.
	EachLedTenant(ctx context.Context, visit func(kv.ShardID, kv.Revision, time.Time))
	// OnTimesRequest sets the function that gets the calls of RequestTimes, from all nodes.
	OnTimesRequest(func(kv.ShardID))
}

// Delayed is a Cluster whose samples are saved late, unless a reader requests them.
type Delayed interface{ RequestTimes(ctx context.Context) }

// RecordTenants is Record for the tenants. Each has its samples in records of its own.
func RecordTenants(n Node, log *slog.Logger) (stop func()) {
	ts := &tenants{node: n, log: log, byID: map[kv.ShardID]*tenant{}}
	n.OnTimesRequest(ts.request)
	return start(func(ctx context.Context) {
		defer ts.saves.Wait()
		everyInterval(ctx, func() { ts.step(context.WithoutCancel(ctx), ctx.Err() != nil) })
	})
}

type tenants struct {
	node  Node
	log   *slog.Logger
	saves sync.WaitGroup

	mu sync.Mutex // guards what follows, and each tenant
	// byID has the tenants that this node leads, or of which it has unsaved samples.
	byID   map[kv.ShardID]*tenant
	saving int
}

type tenant struct {
	sampler
	// due is when the unsaved samples are saved.
	due                          time.Time
	isLed, isRequested, isSaving bool
}

func (ts *tenants) request(id kv.ShardID) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.of(id).isRequested = true
}

func (ts *tenants) of(id kv.ShardID) *tenant {
	if ts.byID[id] == nil {
		ts.byID[id] = &tenant{}
	}
	return ts.byID[id]
}

// step samples all tenants, and begins the saves that are due. A former leader saves at once, so
// that its samples precede those of the next.
func (ts *tenants) step(ctx context.Context, isLast bool) {
	if isLast {
		ts.saves.Wait()
	}
	sampling, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	ts.node.EachLedTenant(sampling, ts.sample)
	ts.mu.Lock()
	defer ts.mu.Unlock()
	now := time.Now()
	for id, t := range ts.byID {
		switch {
		case t.isSaving:
		case len(t.unsaved) == 0 && !t.isLed:
			delete(ts.byID, id)
		case len(t.unsaved) == 0:
			t.isRequested = false
		case isLast, t.isRequested, ts.saving < savesMax && (!t.isLed || now.After(t.due)):
			samples := sampler{seen: t.seen, unsaved: slices.Clone(t.unsaved)}
			t.isSaving, t.isRequested, t.due = true, false, now.Add(tenantDelay)
			ts.saving++
			ts.saves.Go(func() { ts.save(ctx, id, &samples) })
		}
		t.isLed = false
	}
}

func (ts *tenants) sample(id kv.ShardID, rev kv.Revision, at time.Time) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	t := ts.of(id)
	t.isLed = true
	switch {
	case t.seen == 0:
		t.due = time.Now().Add(firstDelay)
	case len(t.unsaved) == 0:
		t.due = time.Now().Add(tenantDelay)
	}
	t.add(rev, at)
}

func (ts *tenants) save(ctx context.Context, id kv.ShardID, samples *sampler) {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	store, err := ts.node.Tenant(ctx, id)
	if err == nil {
		err = samples.save(ctx, store)
	}
	isDone := err == nil || errors.Is(err, kv.ErrTenantNotFound)
	if !isDone {
		ts.log.Debug("the times of revisions are not saved yet", "shard", id, "error", err)
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	ts.saving--
	t := ts.byID[id]
	if t.isSaving = false; isDone {
		t.unsaved = t.unsaved[slices.Index(t.unsaved, samples.unsaved.Last())+1:]
	}
}
