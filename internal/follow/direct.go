package follow

import (
	"context"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// Clients describes the source's clients that write nothing, and so do not notice etcd's fence.
type Clients struct {
	// Leases counts those that nobody renews through this cluster. A dry run has seen Renewed of
	// them being renewed at the source; IDs has some of these, in hexadecimal.
	Leases  int      `json:"leases"`
	Renewed int      `json:"renewed"`
	IDs     []string `json:"ids,omitempty"`
	// Watches counts those at the source, without this cluster's. It is nil if that is unknown.
	Watches *int `json:"watches,omitempty"`
}

// Metered is a Source whose metrics can be read.
type Metered interface {
	// Metrics returns an error unless all endpoints answer.
	Metrics(ctx context.Context) (Metrics, error)
}

// Metrics are those of a source.
type Metrics struct {
	// Watches is 0 if that is unknown.
	Watches int
}

func metricsOf(ctx context.Context, source Source) (Metrics, error) {
	if m, ok := source.(Metered); ok {
		return m.Metrics(ctx)
	}
	return Metrics{}, errors.ErrUnsupported
}

// findClients counts them. If wait is not nil, it also looks for renewals while that runs.
func (l link) findClients(ctx context.Context, wait func() error) (_ *Clients, err error) {
	s, found := l.store, new(Clients)
	var renewed []kv.LeaseID
	if wait != nil {
		if renewed, err = l.findRenewed(ctx, wait); err != nil {
			return nil, err
		}
	}
	listed, err := l.Leases(ctx)
	ours := s.cfg.Renewed(ctx)
	renewed = without(renewed, ours)
	found.Leases, found.Renewed = len(without(listed.IDs, ours)), len(renewed)
	for _, id := range renewed[:min(len(renewed), writersKeysMax)] {
		found.IDs = append(found.IDs, fmt.Sprintf("%016x", int64(id)))
	}
	// The metrics count the watches of all tenants together.
	if l.record.Cluster>>32 != tenantMagic && !s.layout().HasTenants {
		if m, err := metricsOf(ctx, l.Source); err == nil && m.Watches > 0 {
			found.Watches = new(m.Watches - 1)
		}
	}
	return found, err
}

func (l link) findRenewed(ctx context.Context, wait func() error) ([]kv.LeaseID, error) {
	ours := l.store.cfg.Renewed(ctx)
	before, err := l.store.readExpiries(ctx, l, ours)
	if err == nil {
		err = wait()
	}
	if err != nil {
		return nil, err
	}
	after, err := l.store.readExpiries(ctx, l, ours)
	return after.renewedSince(before), err
}
