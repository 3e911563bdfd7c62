//go:build rocksdb

package rocksdb

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A standby that starts over deletes its keys, and then seeks each. If a seek steps over the
// deleted keys, that takes a quarter of an hour here.
func TestSeeksSkipDeletedRange(t *testing.T) {
	const keys = 100_000
	key := func(i int) []byte { return fmt.Appendf(nil, "\x04%07d\x00\x01revision", i) }
	e := new(disks).open(t, vfs.NewMem())
	defer e.Close()
	puts, deletion := e.NewBatch(), e.NewBatch()
	var err error
	for i := range keys {
		err = errors.Join(err, puts.Set(key(i), nil))
	}
	err = errors.Join(err, puts.Commit(), deletion.DeleteRange(key(0), key(keys)))
	if err = errors.Join(err, deletion.Commit()); err != nil {
		t.Fatal(err)
	}
	deadline := time.Now().Add(time.Minute)
	for i := range keys {
		seek := key(i)
		_, _, err := e.SeekPrefix(seek[:len(seek)-revisionBytes], seek)
		if !errors.Is(err, engine.ErrNotFound) || time.Now().After(deadline) {
			t.Fatalf("seek %d is late, or returns %v", i, err)
		}
	}
}
