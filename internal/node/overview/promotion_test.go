package overview

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestPromotionTroubles(t *testing.T) {
	for want, f := range map[string]kv.FollowStatus{
		"[the cluster can't be promoted: an alarm]": {
			Verdict: &kv.Verdict{Obstacles: []string{"an alarm"}},
		},
		"[the old source takes writes":       {SourceFence: kv.SourceWritable},
		"[the old source runs":               {SourceFence: kv.SourceDenied},
		"[clients still renew":               {SourceFence: kv.SourceFenced, SourceRenewals: 1},
		"[] [the old source may take writes": {State: kv.Primary, SourceFence: kv.SourceUnknown},
		"[] []":                              {State: kv.Primary, SourceFence: kv.SourceWasFenced},
	} {
		sound := kv.FollowStatus{State: f.State, Verdict: &kv.Verdict{Promotable: true}}
		v := viewOf(kv.Status{Follow: &sound}, kv.Status{Follow: &f})
		if got := fmt.Sprint(v.Troubles, v.Warnings); !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// viewOf returns the view of a sound cluster of one node, which has answered with each status.
func viewOf(statuses ...kv.Status) View {
	var answers []kv.StatusAnswer
	own := []kv.ReplicaStatus{{Node: 1}}
	for _, st := range statuses {
		st.Node, st.Ready = 1, true
		st.Shards = []kv.ShardStatus{{Leader: 1, Replicas: own}, {ID: 1, Leader: 1, Replicas: own}}
		answers = append(answers, kv.StatusAnswer{Status: st})
	}
	return Merge(answers)
}
