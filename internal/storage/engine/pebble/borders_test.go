package pebble

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// flushPuts writes what a replica does for puts of ascending keys, and flushes it.
func flushPuts(t *testing.T, e *Engine, puts int) {
	b := e.NewBatch()
	noError(t, b.Set([]byte{2, 'a'}, nil))
	for i := range uint64(puts) {
		key := append(fmt.Appendf([]byte{versionSpace}, "%09d", i), terminator...)
		noError(t, b.Set(binary.BigEndian.AppendUint64(key, ^i), nil))
		noError(t, b.Set(binary.BigEndian.AppendUint64([]byte{historySpace}, i), nil))
	}
	noError(t, b.Commit())
	noError(t, e.Flush())
}

// tableSpaces returns the first byte of the first and the last key of each table.
func tableSpaces(t *testing.T, e *Engine) string {
	levels, err := e.db.SSTables()
	noError(t, err)
	var spaces strings.Builder
	for _, level := range levels {
		for _, table := range level {
			fmt.Fprintf(&spaces, "%d-%d ", table.Smallest.UserKey[0], table.Largest.UserKey[0])
		}
	}
	return spaces.String()
}

func TestLargeFlushEndsTablesAtBorders(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem()})
	defer func() { noError(t, e.Close()) }()
	flushPuts(t, e, borderRecordsMin/2)
	if got := tableSpaces(t, e); got != "2-2 4-4 5-5 " {
		t.Errorf("the tables are %s", got)
	}
}

func TestCompactionOfSmallFlushesEndsTablesAtBorders(t *testing.T) {
	e := mustOpen(t, Options{FS: vfs.NewMem()})
	defer func() { noError(t, e.Close()) }()
	flushPuts(t, e, 100)
	if got := tableSpaces(t, e); got != "2-5 " {
		t.Errorf("a small flush made the tables %s", got)
	}
	flushPuts(t, e, 100)
	noError(t, e.db.Compact(t.Context(), engine.Everything.Start, engine.Everything.End, false))
	if got := tableSpaces(t, e); got != "2-2 4-4 5-5 " {
		t.Errorf("a compaction made the tables %s", got)
	}
}
