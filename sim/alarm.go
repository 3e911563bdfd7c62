package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// AlarmOp is a client's request about alarms, and its response.
type AlarmOp struct {
	Request  wire.Alarm
	Response *wire.Alarms
}

func (o *AlarmOp) String() string {
	verbs := [...]string{"list", "raise", "clear"}
	text := fmt.Sprintf("alarms: %s", verbs[o.Request.Op])
	if o.Request.Op != wire.AlarmList {
		text += fmt.Sprintf(" %v", o.Request.Alarm)
	}
	if r := o.Response; r != nil {
		text += fmt.Sprintf(" = changed %v, %v as of %d", r.Changed, r.Raised, r.Index)
	}
	return text
}

// alarmClient is a client that raises, clears and lists alarms. It also reads and
// replaces a record of the cluster.
type alarmClient struct {
	c  *tenant
	id int
	// record is the newest version that the client saw.
	record kv.Record
	// raised are the alarms in its last answer.
	raised []kv.Alarm
}

// alarmThink is the mean pause between two operations of a client.
const alarmThink = 100 * time.Millisecond

// startAlarmClients starts the alarm clients.
func (c *tenant) startAlarmClients() {
	for i := range c.load.Alarmers {
		w := &alarmClient{c: c, id: len(c.clients) + 300 + i}
		w.begin()
	}
}

// begin starts the next operation after a pause, until the cluster is healed.
func (w *alarmClient) begin() {
	c := w.c
	c.after(c.think(alarmThink), func() {
		if c.isLoaded() {
			w.next()
		}
	})
}

func (w *alarmClient) next() {
	c := w.c
	n := c.anybody()
	if !n.serves() {
		w.begin()
		return
	}
	if c.chance(0.2) {
		c.observer.lookAtStatus(n)
		w.begin()
		return
	}
	op := w.draw()
	if c.chance(0.4) {
		op = w.drawRecord()
	}
	op.ID, op.Client, op.Node = c.nextOp(), w.id, n.id
	op.then = func() {
		w.seeRecord(op)
		if op.Alarm != nil && op.Err == nil {
			w.raised = op.Alarm.Response.Raised
		}
		w.begin()
	}
	c.ask(n, op)
}

// draw returns an operation that raises, clears or lists alarms.
func (w *alarmClient) draw() *Op {
	c := w.c
	if c.id.IsTenant() && len(w.raised) > 0 && c.chance(0.7) { // or few puts would succeed
		return alarmRequest(wire.AlarmClear, w.raised[0])
	}
	req := wire.Alarm{Alarm: kv.Alarm{
		Node: c.order[c.rng.IntN(min(2, len(c.order)))], Kind: kv.AlarmNoSpace,
	}}
	if c.chance(0.3) {
		req.Alarm.Kind = kv.AlarmCorrupt
	}
	switch n := c.rng.IntN(10); {
	case n < 3:
		req.Op = wire.AlarmRaise
	case n < 5:
		req.Op = wire.AlarmClear
	default:
		req.Alarm = kv.Alarm{}
	}
	return &Op{Alarm: &AlarmOp{Request: req}}
}

func alarmRequest(verb wire.AlarmOp, a kv.Alarm) *Op {
	return &Op{Alarm: &AlarmOp{Request: wire.Alarm{Op: verb, Alarm: a}}}
}

// alarmsKnown reports whether all nodes know the same alarms and the system shard's
// leader.
func (c *cluster) alarmsKnown() bool {
	sys := c.leader(kv.SystemShard)
	if sys == nil {
		return false
	}
	for _, id := range c.order {
		st := c.nodes[id].threadOf(kv.SystemShard).worker.SystemState()
		if st.Leader != sys.Leader() || st.Term != sys.Term() ||
			!slices.Equal(st.Alarms, sys.Alarms().Current().Raised) {
			return false
		}
	}
	return true
}
