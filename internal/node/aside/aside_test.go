package aside

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

type fullFS struct{ vfs.FS }

func (fullFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: 1 << 10}, nil
}

func TestFilesAreBoundedAndDurable(t *testing.T) {
	files := vfs.NewCrashableMem()
	d := &datadir.Dir{Path: "/", FS: files}
	save := func(shard kv.ShardID, id kv.ReplicaID) error {
		job := replica.AsideJob{Shard: shard, Replica: id, View: memory.New().NewSnapshot()}
		_, err := Save(t.Context(), d, &job)
		return err
	}
	if err := errors.Join(save(1, 1), save(1, 2), save(1, 3), save(1, 3), save(11, 1)); err != nil {
		t.Fatal(err)
	}
	if save(1, 4) == nil {
		t.Error("a fourth file of a shard is saved")
	}
	d.FS = fullFS{files.CrashClone(vfs.CrashCloneCfg{})}
	if err := save(2, 1); !errors.Is(err, errNoRoom) {
		t.Errorf("on a full disk: %v", err)
	}
	if names, _ := d.FS.List(d.Join(Folder)); len(names) != 4 {
		t.Errorf("files: %v", names)
	}
}
