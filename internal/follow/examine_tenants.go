package follow

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// examined is a tenant whose keys are those of its source.
type examined struct {
	link
	name string
	Result
}

// examine compares both sides and looks for direct clients, also in all tied tenants. A dry run
// observes all of them at the same time.
func (s *Store) examine(ctx context.Context, r *record, req Request, result *Result) error {
	own, err := s.compare(ctx, r, result)
	if err != nil {
		return err
	}
	tenants, err := s.compareTenants(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(tenants))
	tasks := []func(){func() { err = own.findDirect(ctx, req, result) }}
	for i, t := range tenants {
		tasks = append(tasks, func() { errs[i] = t.findDirect(ctx, req, &t.Result) })
	}
	s.cfg.Runtime.Parallel(tasks...)
	if err := cmp.Or(err, cmp.Or(errs...)); err != nil {
		return err
	}
	for _, t := range tenants {
		result.add(t)
	}
	return nil
}

// compareTenants returns them in the order of their names.
func (s *Store) compareTenants(ctx context.Context) (all []*examined, _ error) {
	var mu sync.Mutex
	err := s.eachFollowing(ctx, func(t *Store) error {
		entry := t.entry() // it is not nil if align succeeds
		r, err := t.align(ctx)
		if err == nil {
			_, err = t.linkWhole(ctx, r)
		}
		if err != nil {
			return err
		}
		e := &examined{name: entry.Name}
		if e.link, err = t.compare(ctx, r, &e.Result); err == nil {
			mu.Lock()
			defer mu.Unlock()
			all = append(all, e)
		}
		return err
	})
	slices.SortFunc(all, func(a, b *examined) int { return cmp.Compare(a.name, b.name) })
	return all, err
}

func (r *Result) add(t *examined) {
	some := func(all, more []string) []string {
		for _, text := range more[:min(len(more), writersKeysMax-len(all))] {
			all = append(all, text+" in the tenant "+t.name)
		}
		return all
	}
	r.Comparison.Keys += t.Comparison.Keys
	r.Comparison.Bytes += t.Comparison.Bytes
	r.Comparison.Leases += t.Comparison.Leases
	r.Clients.Leases += t.Clients.Leases
	r.Clients.Renewed += t.Clients.Renewed
	r.Clients.IDs = some(r.Clients.IDs, t.Clients.IDs)
	if r.Writers != nil {
		r.Writers.Forwarded += t.Writers.Forwarded
		r.Writers.Direct += t.Writers.Direct
		r.Writers.Keys = some(r.Writers.Keys, t.Writers.Keys)
	}
}
