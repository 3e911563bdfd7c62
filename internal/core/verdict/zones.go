package verdict

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// findZones reports the shards that have a majority of their replicas in one zone.
// That is a trouble if the nodes of other zones could prevent it, and otherwise a
// warning.
func (v *Verdict) findZones() {
	usable, withDrained := map[string]int{}, map[string]int{}
	for _, n := range v.Nodes {
		if n.State == StateUnreachable || n.Leaving {
			continue
		}
		if withDrained[n.Zone]++; !n.Drained {
			usable[n.Zone]++
		}
	}
	crowded := ""
	atRisk, needsDrained := map[string][]kv.ShardID{}, false
	for i := range v.Shards {
		s := &v.Shards[i]
		voters, _ := s.voters()
		zone := v.zoneWithMore(s, voters/2)
		switch {
		case zone == "" || !v.HasLeadersList(s):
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
		v.notice(ZonesUneven, 0, "the zone %s has the majority of a shard, and must not fail",
			crowded)
		v.advise("Spread the nodes evenly over three zones.")
	}
	advice := "Copies move to other zones by themselves, if nodes there have room. " +
		"Those that were moved by hand stay for an hour."
	if needsDrained {
		_, drained := v.members()
		advice = fmt.Sprintf("Too few zones are left without %s. Add a node in another zone, or "+
			"end a drain with miruvor node drain NAME --undo.", strings.Join(drained, ", "))
	}
	for _, zone := range slices.Sorted(maps.Keys(atRisk)) {
		v.report(ZoneAtRisk, 0,
			"if the zone %s fails, %s can't be read or written: most copies are there",
			zone, v.nameShards(atRisk[zone]))
		v.advise(advice)
	}
}

// zoneWithMore returns a zone whose share of a shard's voters exceeds the given limit, or "".
func (c *Summary) zoneWithMore(s *Shard, most int) string {
	voters := map[string]int{}
	for _, r := range s.Replicas {
		if n := c.Node(r.Node); n != nil && n.Zone != "" && !r.Learner {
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
