package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// All files are of one revision, and none may overwrite another.
func TestKeptFilesAreBounded(t *testing.T) {
	k, store := &keptFiles{dir: t.TempDir(), node: "n1"}, kvfake.New()
	save := func(shard kv.ShardID, keep follow.Keep) error {
		_, err := k.save(t.Context(), store, shard, keep)
		return err
	}
	for range keptAlwaysMax {
		for _, keep := range []follow.Keep{follow.KeepAlways, follow.KeepRecent} {
			if err := save(kv.FirstTenant, keep); err != nil {
				t.Fatal(err)
			}
		}
	}
	if files := k.of(kv.FirstTenant); len(files) != keptAlwaysMax+keptRecentMax {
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
