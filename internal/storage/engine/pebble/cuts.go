package pebble

import (
	"bytes"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// cuts bounds the memory that Pebble takes to write a table (decision 39).
//
// Pebble puts the values of a key's older versions into value blocks, which reads of the present
// need not load. It keeps these in memory until the table is complete, each in a buffer of four
// times its uncompressed size. It ends a table by its compressed size, so versions that differ
// little take thirty times that. Therefore a compaction also ends its tables at cuts: keys that
// are chosen from the samples of its input. In a small store it writes no value blocks.
type cuts struct {
	sizing      *sizing
	readSamples func(pebble.TableInfo) ([]sample, error)

	mu sync.Mutex
	// plans has a function for each running job, by its ID. Its first call reads files.
	plans map[int]func() cutPlan
}

// cutPlan describes how a flush or a compaction keeps its tables within the bound.
type cutPlan struct {
	// keys are the cuts, in order.
	keys [][]byte
	// unknown means that no cuts are known which would do. Then the job writes no value blocks.
	unknown bool
}

func newCuts(s *sizing) *cuts { return &cuts{sizing: s, plans: map[int]func() cutPlan{}} }

// flushBegins notes a flush. Memtables have no samples, so it can't be cut.
func (c *cuts) flushBegins(info pebble.FlushInfo) {
	plan := cutPlan{unknown: info.InputBytes > c.sizing.tableValueBytes()}
	c.add(info.JobID, func() cutPlan { return plan })
}

// compactionBegins notes a compaction. Pebble holds its lock, so the samples are read later.
func (c *cuts) compactionBegins(info pebble.CompactionInfo) {
	c.add(info.JobID, sync.OnceValue(func() cutPlan { return c.plan(info.Input) }))
}

func (c *cuts) add(job int, plan func() cutPlan) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.plans[job] = plan
}

func (c *cuts) jobEnds(job int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.plans, job)
}

// next returns the first cut after start, nil for none, and whether the tables up to there may have
// value blocks. Pebble does not say which job asks, so each follows the plans of all.
func (c *cuts) next(start []byte) (cut []byte, valueBlocks bool) {
	c.mu.Lock()
	plans := slices.Collect(maps.Values(c.plans))
	c.mu.Unlock()
	valueBlocks = c.sizing.isLarge()
	for _, get := range plans {
		plan := get()
		valueBlocks = valueBlocks && !plan.unknown
		i := slices.IndexFunc(plan.keys, func(k []byte) bool { return bytes.Compare(k, start) > 0 })
		if i >= 0 {
			cut = lowerEnd(cut, plan.keys[i])
		}
	}
	return cut, valueBlocks
}

// lowerEnd returns the lower of two ends, where nil is none.
func lowerEnd(a, b []byte) []byte {
	if a == nil || b != nil && bytes.Compare(b, a) < 0 {
		return b
	}
	return a
}

// plan chooses the cuts of a compaction.
func (c *cuts) plan(input []pebble.LevelInfo) cutPlan {
	var all []sample
	for _, level := range input {
		for _, table := range level.Tables {
			if !mayHaveVersions(table) {
				continue
			}
			samples, err := c.readSamples(table)
			if err != nil {
				return cutPlan{unknown: true} // the compaction reads it too, and reports damage
			}
			all = append(all, samples...)
		}
	}
	c.sizing.noteInput(valueBytesOf(all))
	return divide(all, c.sizing.tableValueBytes())
}

func valueBytesOf(samples []sample) (total uint64) {
	for _, s := range samples {
		total += s.valueBytes
	}
	return total
}

func mayHaveVersions(table pebble.TableInfo) bool {
	return bytes.Compare(table.Largest.UserKey, []byte{versionSpace}) >= 0 &&
		bytes.Compare(table.Smallest.UserKey, []byte{historySpace}) < 0
}

// divide cuts samples into as few equal parts of about bytesMax or less as it can.
func divide(samples []sample, bytesMax uint64) (plan cutPlan) {
	samples = joinEqual(samples)
	total := valueBytesOf(samples)
	plan.unknown = slices.ContainsFunc(samples, func(s sample) bool {
		return s.valueBytes > bytesMax
	})
	part := total/(total/bytesMax+1) + 1
	before, due := uint64(0), part
	for _, s := range samples {
		if before >= due {
			plan.keys, due = append(plan.keys, s.key), (before/part+1)*part
		}
		before += s.valueBytes
	}
	return plan
}

// joinEqual sorts samples, and makes one of those with the same key. Long keys may differ only
// where they were cut off.
func joinEqual(samples []sample) (joined []sample) {
	slices.SortFunc(samples, func(a, b sample) int { return bytes.Compare(a.key, b.key) })
	for _, s := range samples {
		if last := len(joined) - 1; last >= 0 && bytes.Equal(joined[last].key, s.key) {
			joined[last].valueBytes += s.valueBytes
		} else {
			joined = append(joined, s)
		}
	}
	return joined
}
