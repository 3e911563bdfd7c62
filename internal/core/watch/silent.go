package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// stalledFactor bounds all running catch-ups, with the stalled ones, in multiples of CatchUpsMax.
const stalledFactor = 16

// findSilentShards notes which catch-ups wait for a shard that is down. They go on, but don't take
// the turns of those of other shards. Few more begin in that shard until it answers.
func (h *Hub) findSilentShards() {
	all := &h.catchUps
	before := all.silent
	all.silent = nil
	for _, c := range all.running {
		c.stalled = false
		for _, cursor := range c.cursors {
			if cursor.overdueAt == 0 || h.now < cursor.overdueAt {
				continue
			}
			if c.stalled = true; !all.isSilent(cursor.shard) {
				all.silent = append(all.silent, cursor.shard)
			}
		}
	}
	all.release(slices.ContainsFunc(before, func(s kv.ShardID) bool { return !all.isSilent(s) }))
}

func (all *catchUps) isSilent(shard kv.ShardID) bool { return slices.Contains(all.silent, shard) }

// release drops the held catch-ups whose watches have ended, and queues the others if again is set.
func (all *catchUps) release(again bool) {
	all.held = slices.DeleteFunc(all.held, func(c *catchUp) bool {
		switch {
		case !slices.ContainsFunc(c.watches, func(w *watch) bool { return w.state == queued }):
			all.seal(c)
		case !again:
			return false
		default:
			all.queue(c)
		}
		return true
	})
}

func (h *Hub) needsSilentShard(c *catchUp) bool {
	all := &h.catchUps
	return len(all.silent) > 0 &&
		slices.ContainsFunc(h.shardsOf(c.watches[0].req.Range), all.isSilent)
}
