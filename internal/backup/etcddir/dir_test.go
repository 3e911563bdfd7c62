package etcddir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/etcd/server/v3/etcdserver/api/snap"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/kv"
)

const v2Store = `{"Root": {"Children": {"0": {"Children": {"members": {"Children": {"a": {
	"Children": {"attributes": {"Value": "{\"name\": \"m1\"}"},
	"raftAttributes": {"Value": "{\"peerURLs\": [\"http://m1:2380\"]}"}}}}}}}}}}`

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// writeDatabase writes one of etcd 3.4, which lists a member that is long gone.
func writeDatabase(t *testing.T, path string, index uint64) {
	file, err := os.Create(path)
	must(t, err)
	db := bolt.NewWriter(file)
	must(t, db.Begin("key"), db.Begin("members"), db.Add([]byte("b"), []byte(`{"id": 11}`)),
		db.Begin("meta"),
		db.Add([]byte("consistent_index"), binary.BigEndian.AppendUint64(nil, index)),
		db.Close(), file.Close())
}

// writeLog writes entries of term 2, and then a snapshot at index 3.
func writeLog(t *testing.T, entries, term uint64) (member string) {
	member, wal.SegmentSizeBytes = t.TempDir(), 64<<10
	log, err := wal.Create(nil, filepath.Join(member, "wal"), nil)
	must(t, err, os.Mkdir(filepath.Join(member, "snap"), 0o700))
	for i := range entries {
		entry := &raftpb.Entry{Term: new(uint64(2)), Index: new(i + 1), Data: []byte(v2Request)}
		must(t, log.Save(&raftpb.HardState{}, []*raftpb.Entry{entry}))
	}
	index, voters := new(uint64(3)), &raftpb.ConfState{Voters: []uint64{10}}
	must(t, log.SaveSnapshot(&walpb.Snapshot{Term: &term, Index: index, ConfState: voters}),
		log.Save(&raftpb.HardState{Term: &term, Commit: index}, nil), log.Close(),
		snap.New(nil, filepath.Join(member, "snap")).SaveSnap(&raftpb.Snapshot{
			Data: []byte(v2Store), Metadata: &raftpb.SnapshotMetadata{Term: &term, Index: index},
		}))
	return member
}

// v2Request has an ID, a method and a path.
const v2Request = "\x08\x01\x12\x03PUT\x1a\x02/0"

func TestOpen(t *testing.T) {
	for name, test := range map[string]struct {
		entries, snapshotTerm, applied uint64
		want                           string
	}{
		"restored":              {0, 1, 3, "1/3, 0 to apply, restored true"},
		"killed":                {5, 2, 4, "2/5, 1 to apply, restored false"},
		"applied before logged": {5, 2, 6, "2/6, 0 to apply, restored false"},
		"deposed and overtaken": {5, 4, 1, "4/3, 0 to apply, restored false"},
	} {
		member := writeLog(t, test.entries, test.snapshotTerm)
		writeDatabase(t, DatabaseIn(member), test.applied)
		writeDatabase(t, filepath.Join(member, "snap/0000000000000003.snap.db"), 3)
		d, err := Open(member, filepath.Join(member, "wal"))
		must(t, err)
		at := d.State.Self.Position
		got := fmt.Sprintf("%d/%d, %d to apply, restored %v", at.Term, at.Index, d.Unapplied(),
			at.RestoredAt != 0)
		if got != test.want || fmt.Sprint(d.State.Members) != "[m1 at m1:2380]" {
			t.Errorf("%s: got %s with %v, want %s", name, got, d.State.Members, test.want)
		}
		snapshot, err := os.Create(filepath.Join(member, "export"))
		must(t, err, d.Export(snapshot), snapshot.Close(), d.Close())
	}
}

// The log has five entries, and a snapshot at index 3. One of term 4 is from a later leader.
func TestTail(t *testing.T) {
	for term, want := range map[uint64]string{2: "[0 5 4 3 2 1]", 4: "[0 0 0 0 0 0]"} {
		member := writeLog(t, 5, term)
		writeDatabase(t, DatabaseIn(member), 3)
		d, err := Open(member, filepath.Join(member, "wal"))
		must(t, err)
		var got []uint64
		for back := range uint64(6) {
			var entry raftpb.Entry
			if tail, err := d.Tail(5-back, 1); err == nil {
				must(t, proto.Unmarshal(tail[len(tail)-1], &entry))
			}
			got = append(got, entry.GetIndex())
		}
		if must(t, d.Close()); fmt.Sprint(got) != want {
			t.Errorf("term %d: the entries are %v, want %s", term, got, want)
		}
	}
}

func TestCheckWhole(t *testing.T) {
	for applied, want := range map[uint64]bool{4: false, 5: true} {
		member := writeLog(t, 5, 2)
		writeDatabase(t, DatabaseIn(member), applied)
		err := CheckWhole(DatabaseIn(member))
		if (err == nil) != want || err != nil && !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("%d of 5 entries are applied: got %v", applied, err)
		}
		copied := filepath.Join(member, "snap", "copy")
		must(t, os.Rename(DatabaseIn(member), copied), CheckWhole(copied))
	}
}
