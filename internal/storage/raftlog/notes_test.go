package raftlog

import (
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
)

// onceNoter adds its notes to the first write.
type onceNoter []Note

func (n *onceNoter) Synced() {}

func (n *onceNoter) Unsaved(notes []Note, _ bool) []Note {
	notes, *n = append(notes, *n...), nil
	return notes
}

// Notes outlast the segment that they were written to, and are no shards.
func TestNotesOutlastTheirSegment(t *testing.T) {
	opts := Options{
		FS: vfs.NewMem(), Dir: "log", SegmentBytes: 64 << 10, Logger: slog.New(slog.DiscardHandler),
	}
	l, err := Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	want := []Note{{Node: 1, Log: 7, Writes: 3, Early: 5}, {Node: 2, Log: 9}}
	l.SetNoter(new(onceNoter(want)))
	for term := range uint64(500) { // each write takes a block
		hard := &raftpb.HardState{Term: new(term + 1)}
		if err := errors.Join(l.Append([]Record{{Shard: 1, Hard: hard}}), l.Sync()); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	if l, err = Open(opts); err != nil {
		t.Fatal(err)
	}
	got := l.Notes()
	slices.SortFunc(got, func(a, b Note) int { return int(a.Node) - int(b.Node) })
	if !slices.Equal(got, want) || len(l.Groups()) != 1 {
		t.Errorf("the notes are %v, and the shards %v", got, l.Groups())
	}
	if err := errors.Join(l.RemoveNotes(), l.Close()); err != nil || l.Notes() != nil {
		t.Errorf("after their removal: %v, %v", l.Notes(), err)
	}
}
