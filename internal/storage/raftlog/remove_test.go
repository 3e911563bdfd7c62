package raftlog

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestRemoveLaterComesBeforeNextRecords(t *testing.T) {
	l := mustOpen(t, testOptions(vfs.NewMem()))
	defer func() { must(t, l.Close()) }()
	old := Record{Shard: 1, Entries: makeEntries(1, 5, 1, 10), Hard: makeHard(1, 2, 3)}
	must(t, l.Append([]Record{old}))
	l.RemoveLater(1)
	must(t, l.Append([]Record{{Shard: 1, Entries: makeEntries(1, 1, 2, 10)}}))
	must(t, l.FinishRemoval(1))
	last, err := l.Group(1).LastIndex()
	if vote := l.Group(1).HardState().GetVote(); last != 1 || vote != 0 || err != nil {
		t.Errorf("the new log ends at %d and has the vote %d, %v", last, vote, err)
	}
}

func TestFinishedRemovalSurvivesCrash(t *testing.T) {
	for _, written := range []bool{false, true} {
		fs := vfs.NewCrashableMem()
		l := mustOpen(t, testOptions(fs))
		hard := makeHard(1, 1, 0)
		must(t, l.Append([]Record{{Shard: 1, Hard: hard}, {Shard: 2, Hard: hard}}))
		must(t, l.Sync())
		l.RemoveLater(1)
		must(t, l.Sync())
		if written {
			must(t, l.Append(nil))
		}
		must(t, l.FinishRemoval(1))
		after := mustOpen(t, testOptions(fs.CrashClone(vfs.CrashCloneCfg{})))
		if left := after.Groups(); !slices.Equal(left, []kv.ShardID{2}) {
			t.Errorf("written before: %v; a crash leaves the groups %v", written, left)
		}
		must(t, after.Close())
		must(t, l.Close())
	}
}
