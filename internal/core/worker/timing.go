package worker

import (
	"iter"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// noticesMax bounds the notices of a tick, so that they add little to an overload.
const noticesMax = 256

// startTimer begins to measure a request to a replica, if a client's call may be its sender.
func (w *Worker) startTimer(from *replica.Origin, r *replica.Replica, req *wire.Request) {
	internal := req.PollEvents != nil || req.Oracle != nil || req.Close != nil || req.Map != nil
	if w.cfg.Clock != nil && !internal && req.Sequence == nil { // that one is measured as a call
		from.Timer = r.NewTimer()
		w.timed = append(w.timed, *from)
	}
}

// sendNotices tells the senders of unanswered requests what these wait for.
func (w *Worker) sendNotices() {
	w.timed = slices.DeleteFunc(w.timed, func(o replica.Origin) bool { return o.Timer.Ended() })
	left := noticesMax
	for _, o := range w.timed {
		if spent, due := o.Timer.Notice(); due {
			sender := replica.Origin{Node: o.Node, ID: uint64(Owner(o.ID)) << 56}
			w.respond(sender, wire.Response{NoticeOf: o.ID, Spent: spent})
			if left--; left == 0 {
				return
			}
		}
	}
}

// Unanswered yields the ID of each unanswered request of a client, and its timing until now.
func (w *Worker) Unanswered() iter.Seq2[uint64, stopwatch.Timing] {
	return func(yield func(uint64, stopwatch.Timing) bool) {
		for _, c := range w.calls.list {
			if !c.done && c.then == nil && !yield(c.req.ID, c.timing()) {
				return
			}
		}
	}
}

// timing returns the timing of a call until now.
func (c *call) timing() stopwatch.Timing {
	if c.req.account == nil || c.batch == nil && len(c.shardCalls) <= 1 {
		return c.req.account.Timing()
	}
	account := *c.req.account
	if c.batch != nil {
		account.Adopt(new(c.batch.call.timing()))
	} else if i := slices.IndexFunc(c.shardCalls, (*shardCall).Pending); i >= 0 {
		account.Correct(c.shardCalls[i].Wait()) // another shard may have reported last
	}
	return account.Timing()
}

// AddPass adds the length of the pass, which the worker can't know, to the answers that it made.
func (e *Effects) AddPass(took time.Duration) {
	for i := range e.Sends {
		if resp := e.Sends[i].Message.Response; resp != nil && resp.NoticeOf == 0 {
			resp.Spent[wire.StageEngine] += took
		}
	}
	for i := range e.Replies {
		e.Replies[i].Timing.Add(stopwatch.Wait{Stage: wire.StageEngine}, took)
	}
}
