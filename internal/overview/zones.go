package overview

import (
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// diagnoseZones reports the shards that have a majority of their copies in one zone, although
// the nodes of other zones could prevent that.
func (t *View) diagnoseZones() {
	usable := map[string]int{}
	for _, n := range t.Nodes {
		if zone, answered := t.zones[n.ID]; answered && !n.Leaving && !n.Drained {
			usable[zone]++
		}
	}
	atRisk := map[string][]kv.ShardID{}
	for i := range t.Shards {
		s := &t.Shards[i]
		voters, _ := s.voters()
		zone := t.zoneWithMore(s, voters/2)
		if zone != "" && t.HasLeadersList(s) && placesIn(usable, voters/2) >= voters {
			atRisk[zone] = append(atRisk[zone], s.ID)
		}
	}
	for _, zone := range slices.Sorted(maps.Keys(atRisk)) {
		t.tell("if the zone %s fails, %s can't be read or written: most copies are there",
			zone, nameShards(atRisk[zone]))
		t.advise("Copies move to other zones by themselves, if nodes there have room. " +
			"Those that were moved by hand stay for an hour.")
	}
}

// zoneWithMore returns a zone that has more than so many voters of a shard, "" if there is none.
func (t *View) zoneWithMore(s *Shard, most int) string {
	voters := map[string]int{}
	for _, r := range s.Replicas {
		if zone := t.zones[r.Node]; zone != "" && !r.Learner {
			if voters[zone]++; voters[zone] > most {
				return zone
			}
		}
	}
	return ""
}

// placesIn returns how many copies the nodes of the zones can take, with at most so many in a
// zone. Nodes without a zone share none.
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
