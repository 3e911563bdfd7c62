package pebble

import "sync/atomic"

// borderRecordsMin is how many records a flush must have for its tables to end at borders.
// Fewer would make tiny tables, each with a sync for which a split or a merge waits.
const borderRecordsMin = 20_000

// historySpace is the first byte of the keys of the history: see package keyspace.
const historySpace = versionSpace + 1

// borders ends tables where the versions begin and end.
//
// Each flush has a few records below the versions, and history above them. A table with
// two of these overlaps all tables between, and a compaction writes all of them again. With
// borders, tables of ascending keys and of the history overlap nothing, so Pebble moves them
// down as they are.
type borders struct {
	// records counts those that were committed since the last flush began.
	records atomic.Int64
	// smallFlush is set from the beginning of a small flush until a job asks for a border.
	smallFlush atomic.Bool
}

func (b *borders) flushBegins() { b.smallFlush.Store(b.records.Swap(0) < borderRecordsMin) }

func (b *borders) flushEnds() { b.smallFlush.Store(false) }

// isSmallFlush reports whether a table that begins at start is that of a small flush. Pebble does
// not say which job asks, so this is the first after such a flush has begun, if it begins below
// the versions. A flush of nothing but deleted versions does not, and gets borders.
func (b *borders) isSmallFlush(start []byte) bool {
	return b.smallFlush.Swap(false) && len(start) > 0 && start[0] < versionSpace
}

// nextBorder returns the next border after start, nil for none.
func nextBorder(start []byte) []byte {
	if len(start) == 0 || start[0] > historySpace {
		return nil
	}
	return []byte{max(start[0]+1, versionSpace)}
}
