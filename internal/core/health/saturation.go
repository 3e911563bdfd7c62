package health

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// ShardSaturated is the finding of a shard whose calls wait, and which the cluster can't spread.
const ShardSaturated kv.FindingKind = "shard_saturated"

// Saturation is what the leader of the system shard reports of the worst such shard.
type Saturation struct {
	Shard    kv.ShardID    `json:"shard"`
	Leader   kv.NodeID     `json:"leader"`
	Latency  time.Duration `json:"latency"`
	WaitsFor kv.Resource   `json:"waits_for"`
	Obstacle Obstacle      `json:"obstacle"`
}

// Obstacle says why a saturated shard stays as it is.
type Obstacle string

// The obstacles.
const (
	NoRoom     Obstacle = "no_room"
	Everywhere Obstacle = "everywhere"
	NoMiddle   Obstacle = "no_middle"
	IsTenant   Obstacle = "tenant"
	SplitsOff  Obstacle = "splits_off"
	NotAtRest  Obstacle = "not_at_rest"
)

var remedies = map[Obstacle]string{
	NoRoom: "No other node has room for a part of its load. Add nodes, or use faster ones.",
	Everywhere: "Each member has all keys, so more of them would not help. Use faster ones, or " +
		"set replicas on all members, and only then add more.",
	NoMiddle: "No split would divide its load: that is on one key, moves through the keys, or is " +
		"in transactions over many. See miruvor top, or use faster nodes.",
	IsTenant: "A tenant is never split. Limit its rates, divide it into several, or use faster " +
		"nodes.",
	SplitsOff: "Another node has room. Split it with miruvor shard split, or leave auto-split " +
		"and auto-split-load at their defaults.",
	NotAtRest: "It is split once its nodes work and have disk space, no alarm is raised, and no " +
		"node is leaving.",
}

func findSaturated(c *Cluster) (found Findings) {
	for r := range c.reporting {
		if s := r.Facts.Saturated; s.Leader != 0 {
			found = append(found, kv.Finding{
				Kind: ShardSaturated, Node: s.Leader, Shard: &s.Shard, Severity: kv.SeverityWarning,
				Cause: fmt.Sprintf("shard %d, which %s leads, is saturated: its calls take %v, "+
					"and wait for the %s", uint32(s.Shard), c.nameOf(s.Leader),
					s.Latency.Round(time.Millisecond), s.WaitsFor),
				Remedy: remedies[s.Obstacle],
			})
		}
	}
	return found
}
