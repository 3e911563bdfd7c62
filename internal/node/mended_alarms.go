package node

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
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
// A stored alarm does not say who has raised it. So this node acts only after it has seen replicas
// differ, and leaves alone an alarm that an operator or a promotion has raised.
func (n *Node) clearMendedAlarms() {
	differed := map[kv.NodeID]bool{}
	for pause := time.Second; sleep(n.stopping, pause); {
		n.clearAlarmsOfRemoved()
		found := n.Findings()
		n.noteDiffering(found, differed)
		alarms := slices.DeleteFunc(slices.Clone(n.alarms()), func(a kv.Alarm) bool {
			return a.Kind != kv.AlarmCorrupt || !differed[a.Node]
		})
		if len(alarms) == 0 || slices.ContainsFunc(found, spoilsComparison) {
			pause = time.Second
			continue
		}
		run := compareRun{node: n, topic: replicasTopic, stall: compareStall}
		result, err := run.do(n.stopping, func(int, int) {})
		if err != nil || len(result.Problems) > 0 {
			pause = min(2*pause, recheckPauseMax)
			continue
		}
		for _, a := range alarms {
			changed, err := n.ClearAlarm(n.stopping, a)
			differed[a.Node] = err != nil // then it is tried again
			if changed {
				n.log.Info("the replicas agree again, so an alarm is cleared", event.Repair,
					event.About(a.Node))
			}
		}
	}
}

// noteDiffering adds the nodes that have the alarm while replicas differ. A finding names only one
// node of a dispute, so it can't tell which they are.
func (n *Node) noteDiffering(found health.Findings, differed map[kv.NodeID]bool) {
	if !slices.ContainsFunc(found, isDifference) {
		return
	}
	for _, a := range n.alarms() {
		if a.Kind == kv.AlarmCorrupt && !a.IsFence() {
			differed[a.Node] = true
		}
	}
}

// isDifference reports whether a finding is of replicas that differ.
func isDifference(f kv.Finding) bool {
	return f.Kind == health.ReplicasDisagree || f.Kind == health.ReplicaDiffers
}

// spoilsComparison reports whether a comparison would find a problem while a finding lasts.
func spoilsComparison(f kv.Finding) bool {
	return isDifference(f) || f.Kind == health.NodeDown || f.Kind == health.FileDamaged
}
