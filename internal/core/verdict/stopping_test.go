package verdict

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestMayStop asks for node 2. Nodes run (r), are stopping (s), catch up (j), are down (-),
// or are connected and answer too late (?).
func TestMayStop(t *testing.T) {
	for nodes, want := range map[string]bool{
		"rsr": true, "rs-": false, "rsj": false, "rsrr-": true, "rsr--": false,
		"rs": true, "rs---": true, // no wait would keep a majority
		"ssr": true, "rss": false, "ss-": true, "ss?": false,
	} {
		for _, hasLeader := range []bool{true, false} {
			var m placement.Map
			answers := make([]kv.StatusAnswer, len(nodes))
			led := kv.ShardStatus{Leader: 1}
			for i, state := range nodes {
				id := kv.NodeID(i + 1)
				m.System.Nodes = append(m.System.Nodes, id)
				led.Replicas = append(led.Replicas, kv.ReplicaStatus{Node: id})
				answers[i] = kv.StatusAnswer{Node: id, Status: kv.Status{
					Node: id, Stopping: state == 's', Joining: state == 'j',
					Shards: []kv.ShardStatus{{Joining: state == 'j'}},
				}}
				answers[0].Status.Nodes = append(answers[0].Status.Nodes,
					kv.NodeStatus{ID: id, Connected: state != '-'})
				if state == '-' || state == '?' {
					answers[i] = kv.StatusAnswer{Node: id, Err: kv.ErrTimeout}
				}
			}
			if hasLeader {
				answers[0].Status.Shards[0] = led
			}
			if err := Judge(&m, placement.NewReports(answers)).MayStop(2); (err == nil) != want {
				t.Errorf("%s, with a leader %v: %v, want to stop: %v", nodes, hasLeader, err, want)
			}
		}
	}
}
