package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// All files are of one revision, and none may overwrite another.
func TestKeptFilesAreBounded(t *testing.T) {
	k, store := &keptFiles{dir: t.TempDir(), node: "n1"}, kvfake.New()
	save := func(shard kv.ShardID, keep follow.Keep) error {
		_, err := k.save(t.Context(), store, keptKind{shard: shard, keep: keep}, etcdfile.Options{})
		return err
	}
	for range keptAlwaysMax {
		for keep := range follow.Keep(len(keptEndings)) {
			if err := save(kv.FirstTenant, keep); err != nil {
				t.Fatal(err)
			}
		}
	}
	if files := k.of(kv.FirstTenant); len(files) != keptAlwaysMax+3*keptRecentMax {
		t.Errorf("it has %q", files)
	}
	err := save(kv.FirstTenant, follow.KeepAlways)
	if err == nil || !strings.Contains(err.Error(), "move or delete") {
		t.Errorf("one too many: %v", err)
	}
	if err := save(kv.DefaultTenant, follow.KeepAlways); err != nil {
		t.Errorf("another tenant's file: %v", err)
	}
	if _, err := os.Stat(filepath.Join(k.dir, "before-start-over-1.db")); err != nil {
		t.Error(err)
	}
}

// Each restore gives a tenant another shard, and tenants come and go.
func TestFilesOfRestoresAreBounded(t *testing.T) {
	k, shard := &keptFiles{dir: t.TempDir(), node: "n1"}, kv.FirstTenant
	for i := range 2 * keptRecentMax {
		for _, name := range []string{"a-shard-1", fmt.Sprint("deleted", i)} {
			shard++
			kind := keptKind{shard, &auth.TenantSettings{Name: name}, follow.KeepReplaced}
			if _, err := k.save(t.Context(), kvfake.New(), kind, etcdfile.Options{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	k.trimDeleted([]kv.TenantShard{{Name: "a-shard-1"}})
	var owners []string
	for _, f := range k.list() {
		owners = append(owners, f.tenant)
	}
	slices.Sort(owners)
	const want = "a-shard-1 a-shard-1 a-shard-1 deleted3 deleted4 deleted5"
	if got := strings.Join(owners, " "); got != want {
		t.Errorf("it has files of %s", got)
	}
}

// busyTenant runs a function while it is saved.
type busyTenant struct {
	kv.Tenant
	meanwhile func() error
}

func (b busyTenant) Record(context.Context, kv.RecordName, uint64) (kv.Record, error) {
	return kv.Record{}, b.meanwhile()
}

func TestTenantsAreSavedAtOnce(t *testing.T) {
	dir := t.TempDir()
	crashed := os.WriteFile(filepath.Join(dir, "before-start-over7.part"), nil, 0o600)
	k, opts := newKeptFiles(dir, "n1"), etcdfile.Options{}
	_, failed := k.save(t.Context(), busyTenant{kvfake.New(), func() error {
		_, err := k.save(t.Context(), kvfake.New(), keptKind{shard: kv.FirstTenant}, opts)
		return err
	}}, keptKind{}, opts)
	files, err := os.ReadDir(dir)
	if err = errors.Join(crashed, failed, err); err != nil || len(files) != 2 {
		t.Errorf("it has %v: %v", files, err)
	}
}
