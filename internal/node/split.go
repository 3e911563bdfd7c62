package node

import (
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
)

// makeDurable flushes the engine.
func (r *resources) makeDurable() bool {
	err := r.engine.Flush()
	if err != nil {
		r.fail(err)
	}
	return err == nil
}

// adopt opens the replicas of shards that were split off on this node. The caller has
// flushed the engine: a replica that has voted must not be lost and start again.
func (r *resources) adopt(list []replica.Birth) {
	threads := r.threads.get()
	for _, b := range list {
		t := threads[worker.Slot{Count: len(threads)}.Of(b.Shard)]
		t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
			if err := w.Adopt(now, b); err != nil {
				r.fail(err)
			}
		}})
	}
}

// offerCounts passes the counts of a merged shard to the thread of the shard that takes its keys.
func (r *resources) offerCounts(given replica.GivenCounts) {
	threads := r.threads.get()
	t := threads[worker.Slot{Count: len(threads)}.Of(given.Target)]
	t.inbox.put(input{run: func(_ wire.Instant, w *worker.Worker) { w.OfferCounts(given) }})
}
