package node

import "time"

// turnRestMax bounds the rest after a turn.
const turnRestMax = 100 * time.Millisecond

// turns let goroutines use the workers and the log one at a time, with a rest after each that is
// as long as the turn. A drain may bring hundreds of small snapshots at once, and clients would
// wait behind them.
type turns chan struct{}

func newTurns() turns { return make(turns, 1) }

// take waits for a turn, and returns the function that ends it.
func (t turns) take() (end func()) {
	t <- struct{}{}
	began := time.Now()
	return func() { time.AfterFunc(min(time.Since(began), turnRestMax), func() { <-t }) }
}
