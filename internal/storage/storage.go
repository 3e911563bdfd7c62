// Package storage opens a storage engine by its name.
//
// It owns the names and knows which engines this program was built with: Pebble always,
// RocksDB with -tags rocksdb. It knows nothing of what is stored. Package node opens its
// engine here, and only here.
package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
)

// Name is the name of a storage engine. Data directories have it in their node.json.
type Name string

const (
	Pebble  Name = "pebble"
	RocksDB Name = "rocksdb"
	// Memory keeps no files.
	Memory Name = "memory"
)

// Names returns all engine names, including those not compiled in.
func Names() []string { return []string{string(Pebble), string(RocksDB), string(Memory)} }

// Check returns kv.ErrInvalid if the engine is unknown or not compiled in.
func (n Name) Check() error {
	if !slices.Contains(Names(), string(n)) {
		return kv.Invalid("storage-engine: %q is not one of pebble, rocksdb, memory", string(n))
	}
	if n == RocksDB && !hasRocksDB {
		return kv.Invalid("storage-engine: this program was built without rocksdb; " +
			"build it with: go build -tags rocksdb")
	}
	return nil
}

// Open opens the named engine in dir.
func Open(name Name, dir string, opts engine.Options) (engine.Engine, error) {
	if err := name.Check(); err != nil {
		return nil, err
	}
	switch name {
	case RocksDB:
		return openRocksDB(dir, opts)
	case Memory:
		return memory.New(), nil
	}
	e, err := pebble.Open(dir, opts)
	if err != nil {
		return nil, err // not e, which would be a non-nil interface
	}
	return e, nil
}

// Of detects a directory's engine from its files. It returns "" for an empty or missing
// directory.
func Of(files vfs.FS, dir string) (Name, error) {
	names, err := files.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("list %s: %w", dir, err)
	}
	switch {
	case slices.Contains(names, "CURRENT"):
		return RocksDB, nil
	case len(names) > 0:
		return Pebble, nil
	}
	return "", nil
}
