//go:build rocksdb

package storage

import (
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/rocksdb"
)

const hasRocksDB = true

// Default is the engine of a new data directory if none is chosen.
const Default = RocksDB

func openRocksDB(dir string, opts engine.Options) (engine.Engine, error) {
	e, err := rocksdb.Open(dir, opts)
	if err != nil {
		return nil, err // not e, which would be a non-nil interface
	}
	return e, nil
}
