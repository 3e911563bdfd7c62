package node

import (
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// clearAlarmsOfRemoved clears the alarms of nodes that have left the cluster, and have taken their
// full disks or damaged data with them. Only the leader of the system shard does that.
func (n *Node) clearAlarmsOfRemoved() {
	for _, a := range n.alarms() {
		if n.shards.Map().IsGone(a.Node) && n.Standing().Leader == n.self.ID {
			_, _ = n.ClearAlarm(n.stopping, a) // it is tried again
		}
	}
}

// recheckPauseMax bounds the pause after a comparison that has found a problem.
const recheckPauseMax = 10 * time.Minute

// clearMendedAlarms clears the alarms for replicas that differed without a majority, once a whole
// comparison finds that all agree again, and those of removed nodes. It runs until the node
// stops.
//
// A stored alarm does not say who has raised it. So this node clears only those that were up while
// it saw replicas differ, and never the fence of a promotion.
func (n *Node) clearMendedAlarms() {
	disputed := disputedAlarms{engine: n.engine}
	err := disputed.load()
	for pause := time.Second; err == nil && sleep(n.stopping, pause); {
		n.clearAlarmsOfRemoved()
		if n.systemState.Load() == nil { // the alarms are not known yet
			continue
		}
		found := n.Findings()
		err = disputed.update(n.alarms(), slices.ContainsFunc(found, isDifference))
		if err != nil || len(disputed.alarms) == 0 || slices.ContainsFunc(found, spoilsComparison) {
			pause = time.Second
			continue
		}
		run := compareRun{node: n, topic: replicasTopic, stall: compareStall}
		if result, err := run.do(n.stopping, func(int, int) {}); err != nil ||
			len(result.Problems) > 0 {
			pause = min(2*pause, recheckPauseMax)
			continue
		}
		err = disputed.update(n.clearAgreed(disputed.alarms), false)
	}
	if err != nil {
		n.fail(err)
	}
}

// clearAgreed clears the alarms of replicas that agree again. It returns those to try again.
func (n *Node) clearAgreed(alarms []kv.Alarm) (left []kv.Alarm) {
	for _, a := range alarms {
		switch changed, err := n.ClearAlarm(n.stopping, a); {
		case err != nil:
			left = append(left, a)
		case changed:
			n.log.Info("the replicas agree again, so an alarm is cleared", event.Repair,
				event.About(a.Node))
		}
	}
	return left
}

// disputedAlarms are the alarms for corrupt data that this node has seen while replicas differed.
// The engine keeps them, since the replicas may come to agree only after all nodes have restarted.
type disputedAlarms struct {
	engine engine.Engine
	alarms []kv.Alarm
}

func disputedKey() []byte { return keyspace.NodeKey(keyspace.KindDisputed) }

func (d *disputedAlarms) load() error {
	data, err := d.engine.Get(disputedKey())
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	stored, err := keyspace.ParseAlarms(data)
	d.alarms = stored.Raised
	return err
}

// update forgets the alarms that are no longer raised. While replicas differ it adds all raised
// alarms for corrupt data, because a finding names only one node of a dispute.
func (d *disputedAlarms) update(raised []kv.Alarm, replicasDiffer bool) error {
	next := slices.DeleteFunc(slices.Clone(raised), func(a kv.Alarm) bool {
		isDisputed := replicasDiffer && a.Kind == kv.AlarmCorrupt && !a.IsFence()
		return !isDisputed && !slices.Contains(d.alarms, a)
	})
	if slices.Equal(next, d.alarms) {
		return nil
	}
	d.alarms = next
	b := d.engine.NewBatch()
	var err error
	if len(next) == 0 {
		err = b.Delete(disputedKey())
	} else {
		err = b.Set(disputedKey(), keyspace.AppendAlarms(nil, keyspace.Alarms{Raised: next}))
	}
	return errors.Join(err, b.Commit(), d.engine.Flush())
}

// isDifference reports whether a finding is of replicas that differ.
func isDifference(f kv.Finding) bool {
	return f.Kind == health.ReplicasDisagree || f.Kind == health.ReplicaDiffers
}

// spoilsComparison reports whether a comparison would find a problem while a finding lasts.
func spoilsComparison(f kv.Finding) bool {
	return isDifference(f) || f.Kind == health.NodeDown || f.Kind == health.FileDamaged
}
