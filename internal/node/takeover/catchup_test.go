package takeover

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

func TestEntriesGoOnlyToMembers(t *testing.T) {
	t.Parallel()
	c := newConfig(t, "m1")
	writeEtcd(t, c.Dir, 1, add(1, c, false), put("k", "v"))
	own := openRounds(t, c).own
	for member, cluster := range map[lifecycle.EtcdID]lifecycle.EtcdID{2: own.State.Cluster, 3: 9} {
		a := answer{SecretHash: hashSecret("s")}
		a.State = &lifecycle.EtcdState{Cluster: cluster, Self: lifecycle.EtcdMember{ID: member}}
		own.admit(a)
	}
	end := own.State.Self.Position
	for q, want := range map[tailQuestion]string{
		{1, end, 2, "s"}:             `"entries"`,
		{9, end, 2, "s"}:             `"missing"`,
		{1, end, 2, hashSecret("s")}: "has not reached",
		{1, end, 3, "s"}:             "has not reached",
		{1, end, 4, ""}:              "has not reached",
		{Member: 2, Secret: "s"}:     "has changed",
	} {
		got, err := own.answerTail(&q)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%+v: got %s, want %s", q, got, want)
		}
	}
}
