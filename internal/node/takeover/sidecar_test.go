package takeover

import (
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/etcd/server/v3/storage/wal/walpb"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// validate checks what a sidecar does: the log, the database, and that no backup is newer.
func validate(t *testing.T, dir string) {
	t.Helper()
	_, err := wal.Verify(zap.NewNop(), filepath.Join(dir, "member/wal"), &walpb.Snapshot{})
	must(t, err)
	db, err := bbolt.Open(filepath.Join(dir, "member/snap/db"), 0o600, nil)
	must(t, err)
	defer db.Close()
	must(t, db.View(func(tx *bbolt.Tx) error {
		last, _ := tx.Bucket([]byte("key")).Cursor().Last()
		if revision := binary.BigEndian.Uint64(last); revision != math.MaxInt64 {
			t.Errorf("the revision is %d", revision)
		}
		return <-tx.Check()
	}))
}

func TestSidecarsAcceptTheDirectory(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newConfig(t, "m1")
	d := directory{path: c.Dir}
	serves := func(want string) {
		t.Helper()
		nodes, stop := run(t, Options{}, c)
		wantKeys(t, nodes[0], want)
		stop()
	}
	writeEtcd(t, c.Dir, 1, add(1, c, false), put("k", "first"))
	serves("k=first@2")
	if d.has("member/snap/db") {
		t.Error("there is a placeholder without a sidecar")
	}
	must(t, os.Remove(d.join("member/wal"))) // as 0.3.0 has left it
	must(t, os.WriteFile(d.join("../safe_guard"), nil, 0o600))
	for range 2 {
		serves("k=first@2")
		validate(t, c.Dir)
	}

	db := backend.NewDefaultBackend(zap.NewNop(), d.join("member/snap/db"))
	must(t, db.Defrag())
	must(t, db.Close())
	serves("k=first@2")
	validate(t, c.Dir)

	must(t, os.RemoveAll(d.join("member")))
	serves("k=first@2")
	validate(t, c.Dir)

	other := newConfig(t, "m1")
	must(t, os.CopyFS(filepath.Join(other.Dir, "member"), os.DirFS(d.join("member"))))
	if (Options{}).Prepare(t.Context(), other) == nil {
		t.Error("a copy of the placeholders passes for a backup")
	}

	restored := directory{path: t.TempDir()}
	writeEtcd(t, restored.path, 1, add(1, c, false), put("k", "x"), put("k", "restored"))
	must(t, os.RemoveAll(d.join("member")))
	must(t, os.Rename(restored.join("member"), d.join("member")))
	serves("k=restored@3")
	validate(t, c.Dir)
}
