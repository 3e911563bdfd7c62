package pebble

import (
	"io/fs"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// vanishing is an engine with one table, which a compaction replaces when its file is opened next
// after skip other times.
func vanishing(t *testing.T) (e *Engine, table uint64, vanish func(skip int)) {
	t.Helper()
	path, left := "", -1
	e = mustOpen(t, Options{FS: errorfs.Wrap(vfs.NewMem(), hook(func(op errorfs.Op) error {
		if op.Kind != errorfs.OpOpen || op.Path != path {
			return nil
		}
		if left--; left != -1 {
			return nil
		}
		fill(t, e, 2, 100, []byte("v"))
		noError(t, e.db.Compact(t.Context(), []byte{0}, []byte{0xff}, false))
		return &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}))})
	fill(t, e, 2, 100, []byte("v"))
	noError(t, e.Flush())
	if got := state(t, e); got != "2v:100" { // and Pebble has the table open
		t.Fatalf("holds %s", got)
	}
	tables, err := e.livePaths()
	noError(t, err)
	if len(tables) != 1 {
		t.Fatalf("tables %v", tables)
	}
	number, _ := fileNumber(e.options.FS.PathBase(tables[0]))
	return e, number, func(skip int) { path, left = tables[0], skip }
}

// TestCheckBesideCompactions: a table that a compaction removes while it is checked, at
// any step, is no damage.
func TestCheckBesideCompactions(t *testing.T) {
	for skip := range 2 {
		e, _, vanish := vanishing(t)
		vanish(skip)
		if err := e.Check(); err != nil {
			t.Errorf("gone after %d steps: %v", skip, err)
		}
		noError(t, e.Close())
	}
}

// TestOpenBesideCompactions: nor does it keep an engine without a ledger from opening.
func TestOpenBesideCompactions(t *testing.T) {
	e, table, vanish := vanishing(t)
	e.noting.ledger.forget(table)
	vanish(0)
	noError(t, e.enterTables())
	if _, ok := e.noting.ledger.get(table); ok {
		t.Error("the ledger has a table that is gone")
	}
	noError(t, e.Close())
}
