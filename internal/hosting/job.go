package hosting

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// Fill describes a new shard for a tenant. Its functions may be nil.
type Fill struct {
	// Settings are those of a new tenant. One that exists keeps its own.
	placement.Settings
	// Replaces is the tenant's current shard, or 0.
	Replaces kv.ShardID
	// Force replaces that shard even if it takes no fence, because it has no leader.
	Force bool
	// Prepare writes the new shard while the old one serves. Finish runs once that is fenced.
	Prepare, Finish func(context.Context, kv.ShardID) error
	// Outcome is read after Finish.
	Outcome tenancy.Outcome
	// room is set before Prepare.
	room tenancy.Room
}

// Fill gives a tenant a new shard, which it returns. After an error the tenant has either all its
// old data or all the new.
func (m *Manager) Fill(ctx context.Context, f *Fill) (shard kv.ShardID, err error) {
	kind := "create"
	if f.Replaces != 0 {
		kind = "replace"
	} else if len(f.Prefix) > 0 {
		kind = "claim"
	}
	err = m.runJob(ctx, kind, func(j tenancy.Job) (err error) {
		if shard, err = m.begin(ctx, j, f); err == nil && f.Prepare != nil {
			err = f.Prepare(ctx, shard)
		}
		if err == nil && (f.Replaces != 0 || len(f.Prefix) > 0) {
			err = m.pause(ctx, j, j.Switch(), f.Force)
		}
		if err == nil && f.Finish != nil {
			err = f.Finish(ctx, shard)
		}
		if err == nil {
			err = m.seal(ctx, shard)
		}
		if err == nil {
			return m.Change(ctx, tenancy.Commit(shard, f.Outcome))
		}
		if m.cfg.Node.ShardMap().HasRemoved(shard) {
			return tenancy.ErrAbandoned
		}
		return err
	})
	return shard, err
}

// runJob runs a job, and abandons it if it fails.
func (m *Manager) runJob(ctx context.Context, kind string, run func(tenancy.Job) error) error {
	j := tenancy.Job(m.cfg.Runtime.Random() | 1)
	m.running.Store(j, nil)
	defer m.running.Delete(j)
	err := run(j)
	if m.count(kind, err); err != nil {
		_ = m.cfg.Node.ChangeMap(ctx, j.Abandon()) // else the leader does it
	}
	return err
}

// begin adds a job's shard, and returns once that has a leader.
func (m *Manager) begin(ctx context.Context, j tenancy.Job, f *Fill) (kv.ShardID, error) {
	room, err := m.cfg.Node.Room(ctx)
	if f.room = room; err == nil {
		err = m.Change(ctx, j.Begin(f.Settings, f.Replaces, room))
	}
	s := j.Shard(m.cfg.Node.ShardMap())
	if err != nil || s == nil {
		return 0, cmp.Or(err, tenancy.ErrAbandoned)
	}
	_, err = m.FirstKey(ctx, s.ID)
	return s.ID, err
}

// pause runs a command that pauses requests. It returns once no earlier one can take effect.
func (m *Manager) pause(ctx context.Context, j tenancy.Job, c tenancy.Command, force bool) error {
	if err := m.Change(ctx, c); err != nil {
		return err
	}
	return m.persist(ctx, func() error {
		err := m.fence(ctx, j)
		if force && (errors.Is(err, kv.ErrNoLeader) || errors.Is(err, kv.ErrTimeout)) {
			return m.cfg.Users.Publish(ctx)
		}
		return err
	})
}

func (m *Manager) fence(ctx context.Context, j tenancy.Job) error {
	now := m.cfg.Node.ShardMap()
	s := j.Shard(now)
	if s == nil {
		return tenancy.ErrAbandoned
	}
	old := tenancy.Fences(now, s)
	return sched.Each(m.cfg.Runtime, len(old), func(i int) error {
		fence := wire.Fence{MapVersion: s.Tenant.Since, Splits: old[i].Splits}
		return m.cfg.Node.Fence(ctx, old[i].ID, fence)
	})
}

// Delete removes a tenant with its data. It needs no fence, so the shard may be down. dismiss
// takes the rights of its users, once only the system shard is needed for the rest.
func (m *Manager) Delete(ctx context.Context, t *tenancy.Tenant, dismiss func() error) error {
	cleared, err := m.clear(ctx, t.Shard)
	if err == nil {
		err = dismiss()
	}
	if err == nil {
		err = m.Change(ctx, tenancy.Delete(t.Identity(), cleared))
	}
	if err != nil {
		return err
	}
	return m.cfg.Users.Publish(ctx)
}

// release removes a tenant with a prefix if it has neither keys nor users.
func (m *Manager) release(ctx context.Context, shard kv.ShardID) error {
	if unused, err := m.isUnused(ctx, shard); !unused {
		return err
	}
	cleared, err := m.clear(ctx, shard)
	if err != nil {
		return err
	}
	return m.runJob(ctx, "release", func(j tenancy.Job) error {
		if err := m.pause(ctx, j, j.Release(shard), false); err != nil {
			return err
		}
		if unused, err := m.isUnused(ctx, shard); !unused {
			return cmp.Or(err, tenancy.ErrAbandoned)
		}
		return m.Change(ctx, j.Released(cleared))
	})
}

func (m *Manager) isUnused(ctx context.Context, shard kv.ShardID) (bool, error) {
	first, err := m.FirstKey(ctx, shard)
	if err != nil || len(first.KVs) > 0 {
		return false, err
	}
	d, err := m.cfg.Users.Demand(ctx, true)
	return err == nil && slices.Contains(d.Unused, shard), err
}
