package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/testing/history"
)

// hastyPatience is the timeout of a Hasty's calls.
const hastyPatience = 300 * time.Millisecond

// Hasty reads the current state all the time, puts a key now and then, and has a short
// timeout. So it asks one node for what another one has just answered; it keeps asking
// an isolated node that may still believe that it leads, whatever else that can't
// reach; and a stopped process finds requests waiting when it continues.
type Hasty struct {
	History *history.History
	Target  Target
	// ID is unique among the clients.
	ID  int
	Rng *rand.Rand
	// Pause is the mean time between the starts of calls, if they take less and there
	// is no rush.
	Pause time.Duration

	n int
}

// Run makes calls until ctx ends.
func (c *Hasty) Run(ctx context.Context) {
	tick := time.NewTicker(c.Pause/2 + time.Duration(c.Rng.Int64N(int64(c.Pause))))
	defer tick.Stop()
	for ctx.Err() == nil {
		c.call(context.WithoutCancel(ctx))
		beat(ctx, c.History, tick)
	}
}

// call reads a key, or all keys at once, or puts one.
func (c *Hasty) call(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hastyPatience)
	defer cancel()
	a := history.Action{Kind: history.Get, From: anyKey(c.Rng)}
	switch c.Rng.IntN(6) {
	case 0:
		a.From, a.To = string(keyFirst), string(keyEnd)
	case 1:
		c.n++
		a.Kind = history.Put
		a.Value = fmt.Sprintf("%d.%d.%d", c.ID, c.n, c.Rng.IntN(1<<30))
	}
	Issue(ctx, c.History, c.Target, &history.Call{Client: c.ID, Request: one(a)})
}
