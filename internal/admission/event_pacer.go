package admission

import (
	"context"
	"time"
)

// EventPacer charges the events of a watch stream to an account. The stream pays after it has sent
// them, so a few are never delayed. It is not safe for concurrent use.
type EventPacer struct {
	// unpaid is the cost since the last turn.
	unpaid int64
}

// sendTime is how long a stream keeps its turn. It can't be until the events are sent, since the
// client may not read them.
const sendTime = time.Millisecond

// Charge counts a response. Unless it returns nil, the stream must pause, and call wait. That calls
// resume when the stream may go on, or ctx has ended.
func (p *EventPacer) Charge(a *Account, bytes int) (wait func(ctx context.Context, resume func())) {
	if !a.TakesTurns() {
		return nil
	}
	delay := a.ChargeBytes(int64(bytes))
	if p.unpaid += opCost + int64(bytes); delay == 0 && p.unpaid < shortCostMax {
		return nil
	}
	w := Work{Kind: events, Bytes: p.unpaid, Vital: true}
	p.unpaid = 0
	return func(ctx context.Context, resume func()) {
		a.sleep(ctx, limitBytes, delay)
		turn, _ := a.AwaitTurn(ctx, w) // vital work is not refused
		resume()
		time.Sleep(sendTime)
		turn.End(Outcome{Served: true})
	}
}
