package archive

import (
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestLatestNeverChoosesBetweenForks(t *testing.T) {
	hour := func(n int) time.Time { return time.Date(2026, time.May, 1, n, 0, 0, 0, time.UTC) }
	const production, restored, standby, drill = 1, 2, 3, 4
	root := kv.History{ID: production}
	child := func(id kv.HistoryID, parent kv.History, rev kv.Revision, at int) kv.History {
		h := parent.Child(rev, hour(at))
		h.ID = id
		return h
	}
	file := func(by kv.FoundingID, h kv.History, at int, rev kv.Revision) File {
		f, ok := parseName(newFile(Owner{kv.ClusterID(by), by}, h, hour(at), rev).Name)
		if !ok {
			t.Fatalf("the name of %+v does not parse", h)
		}
		return f
	}
	first, second := file(production, root, 1, 10), file(production, root, 2, 20)
	again := kv.History{ID: restored, Parent: production, LeftAt: 20}
	forced := child(9, root, 25, 2)
	continued := file(restored, again, 4, 900)
	lagging := file(standby, root, 2, 15)
	lagging.Time = lagging.Time.Add(followerLagMax)
	for name, c := range map[string]struct {
		files []File
		want  int // -1 is a refusal
	}{
		"a restore of the last backup": {[]File{first, second, continued}, -1},
		"the parent is deleted":        {[]File{continued}, 0},
		"two forced promotions in a row": {
			[]File{
				second, file(standby, forced, 4, 900), file(8, child(8, forced, 900, 4), 5, 990),
			}, 2,
		},
		"a drill with an old backup": {
			[]File{first, second, file(drill, child(drill, root, 10, 1), 3, 900)}, -1,
		},
		"only tenants have gone on": {[]File{second, file(production, root, 3, 20), continued}, -1},
		"two restores of one backup": {
			[]File{second, continued, file(drill, child(drill, root, 20, 2), 5, 990)}, -1,
		},
		"a cluster that began anew": {[]File{first, file(drill, kv.History{}, 2, 900)}, -1},
		"a recovery": {
			[]File{first, file(production, kv.History{ID: 9, Parent: production}, 2, 900)}, -1,
		},
		"two primaries":    {[]File{first, second, file(standby, root, 3, 15)}, -1},
		"a planned switch": {[]File{first, second, file(standby, root, 3, 30)}, 2},
		"two primaries, and the newest is ahead": {
			[]File{file(standby, root, 1, 30), second, file(standby, root, 3, 40)}, -1,
		},
		"a standby that has lagged": {[]File{second, lagging, file(standby, root, 3, 30)}, 2},
		"a forced promotion": {
			[]File{second, file(standby, root, 3, 25), file(standby, forced, 4, 900)}, 2,
		},
		"a forced promotion that lost a backup": {
			[]File{second, file(standby, child(9, root, 15, 2), 4, 900)}, -1,
		},
		"a standby of 0.4.0": {
			[]File{file(standby, kv.History{}, 1, 10), file(standby, root, 2, 20)}, 1,
		},
	} {
		last := c.files[len(c.files)-1].Name
		switch got, err := Latest("here", c.files); {
		case c.want >= 0 && (err != nil || got.Name != c.files[c.want].Name):
			t.Errorf("%s: it takes %q: %v", name, got.Name, err)
		case c.want < 0 && (err == nil || !strings.Contains(err.Error(), last)):
			t.Errorf("%s: it takes %q, or names no choice: %v", name, got.Name, err)
		}
	}
}

func TestOutdatedClusterMakesNoBackup(t *testing.T) {
	behind := func(loss *kv.LossBound) *kv.FollowStatus {
		return &kv.FollowStatus{State: kv.Following, Verdict: &kv.Verdict{Loss: loss}}
	}
	for f, want := range map[*kv.FollowStatus]bool{
		nil:                                false,
		{State: kv.Primary}:                false,
		{State: kv.Fenced}:                 true,
		behind(&kv.LossBound{Seconds: 5}):  false,
		behind(&kv.LossBound{Seconds: 15}): true,
		behind(nil):                        true,
	} {
		if got := whyOutdated(f); (got != "") != want {
			t.Errorf("%+v: %q", f, got)
		}
	}
}
