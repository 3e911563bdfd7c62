package auth

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestHideKeys(t *testing.T) {
	r := &rights{read: spans{kv.PrefixRange([]byte("m"))}}
	mapped := bytes.Fields([]byte("c m1 x y"))
	for _, test := range []struct{ borders, want string }{
		{"c m1 x y", "[(hidden-0001) m1 m1(hidden-0003) m1(hidden-0004)]"},
		{"x y", "[m1(hidden-0003) m1(hidden-0004)]"}, // a node with fewer shards
		{"a c d m1 p x", "[(hidden) (hidden-0001) (hidden-0001)(hidden) m1 m1(hidden) " +
			"m1(hidden-0003)]"}, // splits that the map lacks
	} {
		backups := &kv.BackupStatus{To: "/backups", Problem: `keys from "secret" on`}
		st := kv.Status{Borders: mapped, Backups: backups}
		st.Follow = &kv.FollowStatus{Problem: backups.Problem}
		st.Findings = []kv.Finding{{Kind: "backup_failing", Cause: "on n1: " + backups.Problem}}
		var start []byte
		for _, end := range append(bytes.Fields([]byte(test.borders)), nil) {
			s := kv.ShardStatus{ID: 1, Start: start, End: end, Middle: []byte("secret")}
			s.Traffic.Middle = s.Middle
			st.Shards, start = append(st.Shards, s), end
		}
		redact(r, mapped, &st)
		var got [][]byte
		for _, s := range st.Shards[1:] {
			got = append(got, s.Start)
			if s.Middle != nil || s.Traffic.Middle != nil {
				t.Errorf("the middle is shown: %+v", s)
			}
			if s.End != nil && bytes.Compare(s.Start, s.End) >= 0 {
				t.Errorf("%q is not before %q", s.Start, s.End)
			}
		}
		if text := fmt.Sprintf("%s", got); text != test.want || !st.HasAllKeys() {
			t.Errorf("%s are shown as %s, want %s without gaps", test.borders, text, test.want)
		}
		if cause := st.Findings[0].Cause; cause != "on n1: "+hiddenProblem {
			t.Errorf("a finding shows %q", cause)
		}
		if st.Borders != nil || st.Backups.Problem == backups.Problem ||
			st.Backups.To == backups.To ||
			st.Follow.Problem == backups.Problem {
			t.Errorf("shown are %q, %q and %q", st.Borders, st.Backups.Problem, st.Follow.Problem)
		}
	}
}

func TestFilesAndAddressesAreForRoot(t *testing.T) {
	for _, r := range []*rights{{}, {owner: true}} {
		secret := []string{"secret"}
		st := kv.Status{Standbys: []kv.Standby{{Address: "secret"}}, Follow: &kv.FollowStatus{
			Strays: secret, Kept: secret, StartedOver: "secret", Revision: 7,
			Verdict: &kv.Verdict{Obstacles: []string{"a key's name"}},
		}}
		redact(r, nil, &st)
		shown := fmt.Append(nil, st.Standbys, st.Follow, st.Follow.Verdict)
		if bytes.Contains(shown, []byte("secret")) || st.Follow.Revision != 7 ||
			bytes.Contains(shown, []byte("a key's name")) != r.owner {
			t.Errorf("owner %v sees %s", r.owner, shown)
		}
	}
}

func TestTenantSeesNoErrorOfTheCluster(t *testing.T) {
	home := *defaultTenant
	home.Shard = 1_000_001
	st := kv.Status{Findings: []kv.Finding{{Kind: "backup_failing", Cause: "on n1: secret"}}}
	redact(&rights{owner: true, home: &home}, nil, &st)
	if cause := st.Findings[0].Cause; cause != "on n1: "+hiddenProblem {
		t.Errorf("a finding shows %q", cause)
	}
}
