package overview

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// diagnoseZones reports the shards that have a majority of their replicas in one zone.
// That is a trouble if the nodes of other zones could prevent it, and otherwise a
// warning.
func (t *View) diagnoseZones() {
	usable, withDrained := map[string]int{}, map[string]int{}
	for _, n := range t.Nodes {
		if n.State == StateUnreachable || n.Leaving {
			continue
		}
		if withDrained[n.Zone]++; !n.Drained {
			usable[n.Zone]++
		}
	}
	crowded := ""
	atRisk, needsDrained := map[string][]kv.ShardID{}, false
	for i := range t.Shards {
		s := &t.Shards[i]
		voters, _ := s.voters()
		zone := t.zoneWithMore(s, voters/2)
		switch {
		case zone == "" || !t.HasLeadersList(s):
		case placesIn(withDrained, voters/2) < voters:
			if voters >= 3 && len(withDrained) > 1 {
				crowded = zone
			}
		default:
			atRisk[zone] = append(atRisk[zone], s.ID)
			needsDrained = needsDrained || placesIn(usable, voters/2) < voters
		}
	}
	if crowded != "" {
		t.Warnings = append(t.Warnings, fmt.Sprintf("the zone %s has the majority of a shard, "+
			"and must not fail. Spread the nodes evenly over three zones.", crowded))
	}
	advice := "Copies move to other zones by themselves, if nodes there have room. " +
		"Those that were moved by hand stay for an hour."
	if needsDrained {
		_, drained := t.members()
		advice = fmt.Sprintf("Too few zones are left without %s. Add a node in another zone, or "+
			"end a drain with miruvor node drain NAME --undo.", strings.Join(drained, ", "))
	}
	for _, zone := range slices.Sorted(maps.Keys(atRisk)) {
		t.report("if the zone %s fails, %s can't be read or written: most copies are there",
			zone, t.nameShards(atRisk[zone]))
		t.advise(advice)
	}
}

// zoneWithMore returns a zone whose share of a shard's voters exceeds the given limit, or "".
func (t *View) zoneWithMore(s *Shard, most int) string {
	voters := map[string]int{}
	for _, r := range s.Replicas {
		if n := t.Node(r.Node); n != nil && n.Zone != "" && !r.Learner {
			if voters[n.Zone]++; voters[n.Zone] > most {
				return n.Zone
			}
		}
	}
	return ""
}

// placesIn returns how many replicas the zones' nodes can hold, with the given limit per
// zone. Each node without a zone counts as its own.
func placesIn(nodes map[string]int, most int) (places int) {
	for zone, count := range nodes {
		if zone == "" {
			places += count * min(1, most)
		} else {
			places += min(count, most)
		}
	}
	return places
}
