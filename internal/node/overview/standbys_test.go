package overview

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestLastPollOfEachStandbyCounts(t *testing.T) {
	v := viewOf(kv.Status{Standbys: []kv.Standby{
		{Cluster: 2, Address: "b:1", AgeSeconds: 90, Silent: true},
		{Cluster: 1, Address: "a:1", AgeSeconds: 20, Silent: true},
	}}, kv.Status{Standbys: []kv.Standby{
		{Cluster: 1, Address: "a:2", State: kv.Following, LagSeconds: 0.25, Promotable: true},
	}})
	const want = "standby 0000000000000001 at a:2: following, lag 250ms, could be promoted\n" +
		"standby 0000000000000002 at b:1: silent for 1m30s\n"
	if got := v.StandbysText(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
