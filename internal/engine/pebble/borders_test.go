package pebble

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// flushPuts writes what a replica does for puts of ascending keys, and returns the first
// byte of the first and the last key of each table that the flush makes.
func flushPuts(t *testing.T, puts int) string {
	e := mustOpen(t, Options{FS: vfs.NewMem()})
	defer func() { noError(t, e.Close()) }()
	b := e.NewBatch()
	noError(t, b.Set([]byte{2, 'a'}, nil))
	for i := range uint64(puts) {
		key := append(fmt.Appendf([]byte{versionSpace}, "%09d", i), terminator...)
		noError(t, b.Set(binary.BigEndian.AppendUint64(key, ^i), nil))
		noError(t, b.Set(binary.BigEndian.AppendUint64([]byte{historySpace}, i), nil))
	}
	noError(t, b.Commit())
	noError(t, e.Flush())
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

func TestTablesEndAtBorders(t *testing.T) {
	if got := flushPuts(t, borderRecordsMin/2); got != "2-2 4-4 5-5 " {
		t.Errorf("a large flush made the tables %s", got)
	}
	if got := flushPuts(t, 100); got != "2-5 " {
		t.Errorf("a small flush made the tables %s", got)
	}
}
