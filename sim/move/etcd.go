package move

import (
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// etcd gives a cluster etcd's fence: it may have several alarms, and meanwhile still serves reads
// and renewals. The cluster's own fence stops the writes.
type etcd struct {
	cluster *cluster
	alarms  []kv.Alarm
	// fence is the one that stands while there are alarms.
	fence kv.Alarm
	// last is the latest change of the alarms.
	last *task
}

// commit applies a change after all earlier ones, even if the caller's process ends.
func (e *etcd) commit(change func()) {
	w, before := e.cluster.w, e.last
	e.last = w.spawn(nil, func() {
		if before != nil {
			w.await(forever, before.hasEnded)
		}
		change()
	})
	w.await(forever, e.last.hasEnded)
}

// setFence raises or clears the cluster's own fence.
func (e *etcd) setFence(set func(kv.Maintainer, context.Context, kv.Alarm) (bool, error)) {
	step := func(p *process) error {
		_, err := set(p.store, p.w.ctx, e.fence)
		return err
	}
	for e.cluster.try(step) != nil {
		e.cluster.w.sleep(10 * tick)
	}
}

// etcdMember is a process of an etcd, as its clients see it.
type etcdMember struct{ *process }

func (m etcdMember) Alarms(context.Context) (alarms []kv.Alarm, _ error) {
	e := m.cluster.etcd
	e.commit(func() { alarms = slices.Clone(e.alarms) })
	return alarms, nil
}

func (m etcdMember) RaiseAlarm(_ context.Context, a kv.Alarm) (changed bool, _ error) {
	e := m.cluster.etcd
	e.commit(func() {
		if len(e.alarms) == 0 {
			e.fence = a
			e.setFence(kv.Maintainer.RaiseAlarm)
		}
		if changed = !slices.Contains(e.alarms, a); changed {
			e.alarms = append(e.alarms, a)
		}
	})
	return changed, nil
}

func (m etcdMember) ClearAlarm(_ context.Context, a kv.Alarm) (changed bool, _ error) {
	e := m.cluster.etcd
	e.commit(func() {
		changed = slices.Contains(e.alarms, a)
		e.alarms = slices.DeleteFunc(e.alarms, func(other kv.Alarm) bool { return other == a })
		if changed && len(e.alarms) == 0 {
			e.setFence(kv.Maintainer.ClearAlarm)
		}
	})
	return changed, nil
}

func (m etcdMember) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	lease, err := m.process.LeaseKeepAlive(ctx, id)
	if errors.Is(err, kv.ErrFenced) { // lifting the fence renews it
		lease, err = m.LeaseTimeToLive(ctx, id, false)
		lease.TTL = lease.Granted
	}
	return lease, err
}
