package auth

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// Status implements kv.Store. It needs a user, and hides the keys that the user may not read. As
// long as the node does not know the users, everybody may see what it waits for, but no shards.
func (g *Guard) Status(ctx context.Context) (kv.Status, error) {
	if !g.knowsUsers(ctx) {
		return g.statusWithoutShards(ctx)
	}
	store, limited, err := g.enterStatus(ctx)
	if err != nil {
		return kv.Status{}, err
	}
	st, err := store.Status(ctx)
	if limited != nil {
		redact(limited, st.Borders, &st)
	}
	return st, err
}

// Statuses implements kv.Maintainer. It needs and hides what Status does.
func (g *Guard) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	if !g.knowsUsers(ctx) {
		st, err := g.statusWithoutShards(ctx)
		return []kv.StatusAnswer{{Node: st.Node, Status: st}}, err
	}
	store, limited, err := g.enterStatus(ctx)
	if err != nil {
		return nil, err
	}
	if limited == nil {
		return store.Statuses(ctx)
	}
	own, err := store.Status(ctx)
	if err != nil {
		return nil, err
	}
	answers, err := store.Statuses(ctx)
	answers = slices.Clone(answers)
	statuses := make([]*kv.Status, len(answers))
	for i := range answers {
		statuses[i] = &answers[i].Status
	}
	redact(limited, own.Borders, statuses...)
	return answers, err
}

func (g *Guard) statusWithoutShards(ctx context.Context) (kv.Status, error) {
	st, err := g.node.Status(ctx)
	st.Shards = nil
	redact(&rights{}, nil, &st)
	return st, err
}

// knowsUsers reports whether the users are loaded. Once the system shard has a leader it
// fetches them without waiting for the next poll, because a node that reports ready must
// list its shards.
func (g *Guard) knowsUsers(ctx context.Context) bool {
	if g.known.Load() == nil && g.node.Standing().Leader != 0 {
		ctx, cancel := context.WithTimeout(ctx, g.policy.Timers.Beyond(pollTimeout))
		defer cancel()
		_, err := g.fetch(ctx, 0)
		return err == nil
	}
	return g.known.Load() != nil
}

// enterStatus is enter. It also returns the caller's rights, unless these are root's.
func (g *Guard) enterStatus(ctx context.Context) (store tenantStore, limited *rights, err error) {
	store, err = g.enter(ctx, target{stale: true}, func(_ *User, r *rights) error {
		if !r.root {
			limited = r
		}
		return nil
	})
	return store, limited, err
}

const (
	hiddenProblem = "the cause may name a key, and is shown to users who may read all"
	// HiddenDestination stands for the place of the backups, for a user who may not know it.
	HiddenDestination = "(hidden)"
)

func (r *rights) readsAll() bool { return r.owner || r.mayRead(kv.Range{}) }

// redact leaves what a user without the role root may see.
func redact(r *rights, mapped [][]byte, statuses ...*kv.Status) {
	if !r.readsAll() {
		hideKeys(r, mapped, statuses...)
	}
	for _, st := range statuses {
		st.Follow, st.Standbys = shownFollow(st.Follow, r.readsAll()), nil
		st.Storage.SetAside, st.Calls = kv.SetAside{}, nil
		if !r.readsAll() || cmp.Or(r.home, defaultTenant).Shard != kv.DefaultTenant {
			hideErrors(st)
		}
	}
}

// hideKeys redacts the keys that r may not read, and other tenants. mapped are the borders in the
// shard map. It copies the slices that it changes.
func hideKeys(r *rights, mapped [][]byte, statuses ...*kv.Status) {
	shown := shownBorders(r, mapped, statuses)
	for _, st := range statuses {
		st.Borders, st.Tenants = nil, kv.TenantsStatus{}
		st.Shards = slices.DeleteFunc(slices.Clone(st.Shards), func(s kv.ShardStatus) bool {
			return s.ID.Tenant() != cmp.Or(r.home, defaultTenant).Shard
		})
		for i := range st.Shards {
			s := &st.Shards[i]
			s.Start, s.End, s.Traffic.Borders = shown[string(s.Start)], shown[string(s.End)], nil
			for _, key := range []*[]byte{&s.Middle, &s.Traffic.Middle} {
				if !r.mayRead(kv.PointRange(*key)) {
					*key = nil
				}
			}
		}
	}
}

// hideErrors redacts the errors of the whole cluster, and where its backups are.
func hideErrors(st *kv.Status) {
	if st.Backups != nil {
		backups := *st.Backups
		if backups.To = HiddenDestination; backups.Problem != "" {
			backups.Problem = hiddenProblem
		}
		st.Backups = &backups
	}
	st.Findings = slices.Clone(st.Findings)
	for i := range st.Findings {
		if f := &st.Findings[i]; health.QuotesError(f.Kind) {
			fault, _, _ := strings.Cut(f.Cause, ": ")
			f.Cause = fault + ": " + hiddenProblem
		}
	}
}

// ShownFollow returns what the caller may see of the status of their tenant, which may be nil.
func (k *Keeper) ShownFollow(ctx context.Context, f *kv.FollowStatus) *kv.FollowStatus {
	if f == nil || k.Open() {
		return f
	}
	var shown *kv.FollowStatus
	_ = k.check(ctx, true, func(_ *User, r *rights) error { // one who is refused sees nothing
		if shown = f; !r.root {
			shown = shownFollow(f, r.readsAll())
		}
		return nil
	})
	return shown
}

// shownFollow lists the fields for users without root. Causes may name keys and tenants.
func shownFollow(f *kv.FollowStatus, withCauses bool) *kv.FollowStatus {
	if f == nil {
		return nil
	}
	cause := func(text string) string {
		if withCauses || text == "" {
			return text
		}
		return hiddenProblem
	}
	shown := &kv.FollowStatus{
		State: f.State, Source: f.Source, Revision: f.Revision, SourceRevision: f.SourceRevision,
		LagSeconds: f.LagSeconds, CopiedBytes: f.CopiedBytes, TotalBytes: f.TotalBytes,
		SourceFence: f.SourceFence, SourceRenewals: f.SourceRenewals,
		Problem: cause(f.Problem), CalledOff: cause(f.CalledOff),
	}
	if f.StartedOver != "" {
		shown.StartedOver = "the cause names a file, and is shown to root"
	}
	if v := f.Verdict; v != nil {
		shown.Verdict = &kv.Verdict{Promotable: v.Promotable, Forceable: v.Forceable, Loss: v.Loss}
		for _, text := range v.Obstacles {
			shown.Verdict.Obstacles = slices.Compact(append(shown.Verdict.Obstacles, cause(text)))
		}
	}
	return shown
}

// shownBorders returns what r sees of each border: the key, or a placeholder. Placeholders sort
// like their keys, and are the same on all nodes that have the same map. So readers can still
// combine the nodes' answers, and find gaps between shards.
func shownBorders(r *rights, mapped [][]byte, statuses []*kv.Status) map[string][]byte {
	borders := slices.Clone(mapped)
	for _, st := range statuses {
		for i := range st.Shards {
			borders = append(borders, st.Shards[i].Start, st.Shards[i].End)
		}
	}
	borders = slices.DeleteFunc(borders, func(key []byte) bool { return len(key) == 0 })
	slices.SortFunc(borders, bytes.Compare)
	shown := map[string][]byte{}
	var last, lastReadable []byte
	for _, key := range slices.CompactFunc(borders, bytes.Equal) {
		switch i, inMap := slices.BinarySearchFunc(mapped, key, bytes.Compare); {
		case r.mayRead(kv.PointRange(key)) && bytes.Compare(key, last) > 0:
			last, lastReadable = key, key
		case inMap:
			last = fmt.Appendf(nil, "%s(hidden-%04d)", lastReadable, i+1)
		default: // amid a split or a merge. It must not change the numbers of the others
			last = fmt.Appendf(nil, "%s(hidden)", last)
		}
		shown[string(key)] = last
	}
	return shown
}
