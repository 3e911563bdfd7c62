package worker

import "github.com/miruvor/miruvor/internal/kv"

// sweepWindowsBytes is the memory for the history that a worker's replicas have read to sweep it.
const sweepWindowsBytes = 32 << 20

// sweepWindows divides sweepWindowsBytes between replicas. Its zero value is ready to use.
type sweepWindows struct {
	// held has the size of each window that is not empty, and sum that of all.
	held map[kv.ShardID]int
	sum  int
}

// room returns how large the window of a shard may be: half of what the others leave.
func (w *sweepWindows) room(shard kv.ShardID) int {
	return (sweepWindowsBytes - w.sum + w.held[shard]) / 2
}

// note records the size of a shard's window.
func (w *sweepWindows) note(shard kv.ShardID, bytes int) {
	w.sum += bytes - w.held[shard]
	switch {
	case bytes == 0:
		delete(w.held, shard)
	case w.held == nil:
		w.held = map[kv.ShardID]int{shard: bytes}
	default:
		w.held[shard] = bytes
	}
}
