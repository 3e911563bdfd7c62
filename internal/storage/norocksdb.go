//go:build !rocksdb

package storage

import "github.com/miruvor/miruvor/internal/storage/engine"

const hasRocksDB = false

// Default is the engine of a new data directory if none is chosen.
const Default = Pebble

func openRocksDB(string, engine.Options) (engine.Engine, error) {
	return nil, RocksDB.Check()
}
