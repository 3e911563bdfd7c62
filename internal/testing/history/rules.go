package history

import (
	"slices"
	"time"
)

// leases checks that no key is attached to a lease that has ended.
func (v *Verdict) leases(calls []*Call) {
	revoked := map[int64]*Call{}
	for _, c := range calls {
		if c.Kind == Revoke && c.Outcome == Answered {
			revoked[c.Lease] = c
		}
	}
	for _, c := range calls {
		for _, a := range c.Then {
			r := revoked[a.Lease]
			if c.Outcome == Answered && c.Succeeded && r != nil && r.End < c.Begin {
				v.fail(c.End, "%v\n  uses a lease that has gone by\n  %v", c, r)
			}
		}
	}
}

// compacted checks that reads of compacted revisions, and no others, are refused.
func (v *Verdict) compacted(calls []*Call) {
	for _, c := range calls {
		if c.Kind != Txn || c.At == 0 {
			continue
		}
		possible, certain := false, false
		for _, done := range v.compacts {
			above := done.At > c.At
			possible = possible || above && done.Begin < c.End
			certain = certain || above && done.Outcome == Answered && done.End < c.Begin
		}
		switch {
		case c.Outcome == Forgotten && !possible:
			v.fail(c.End, "nobody has forgotten %d: %v", c.At, c)
		case c.Outcome == Answered && certain && !c.Weak:
			v.fail(c.End, "%d was forgotten before: %v", c.At, c)
		}
	}
}

// watched checks the responses of a watch against the past.
func (v *Verdict) watched(w *Watch) {
	start, mark := w.Start, w.Start-1
	var due *due
	for n, t := range w.told {
		if t.Error != "" {
			continue
		}
		if due == nil {
			if start == 0 {
				start, mark = t.Revision+1, t.Revision
				if began(w.told[n:]) {
					start, mark = start-1, mark-1
				}
			}
			due = v.due(w, start)
		}
		for i := range t.Events {
			e := &t.Events[i]
			want := due.next()
			if want == nil || !v.tells(e, want, t.At) || e.Mod <= mark {
				v.fail(t.At, "%v\n  was told up to %d, and now (response %d, %v)\n  %v\n"+
					"  due is %s", w, mark, n, &t, e, dueText(want))
				return
			}
			due.pop()
		}
		if t.Created && len(t.Events) == 0 {
			continue
		}
		if want := due.next(); want != nil && want.Mod <= t.Revision {
			v.fail(t.At, "%v\n  response %d (%v)\n  lacks %v", w, n, &t, want)
			return
		}
		if t.Revision < mark {
			v.fail(t.At, "%v\n  response %d (%v)\n  comes after one at %d", w, n, &t, mark)
		}
		mark = t.Revision
	}
}

// began reports whether a watch from the next revision on, whose first response has the
// current revision, also gets events of the latter: if etcd's client loses its
// connection before the first event, it asks again from there on.
func began(told []Told) bool {
	return len(told) > 1 && len(told[0].Events) == 0 && len(told[1].Events) > 0 &&
		told[1].Events[0].Mod == told[0].Revision
}

// tells reports whether a received event is the expected one. The previous version may
// be missing once it is compacted.
func (v *Verdict) tells(told, want *Event, at time.Duration) bool {
	if *told == *want {
		return true
	}
	bare := *want
	bare.Prev = Pair{}
	return *told == bare && slices.ContainsFunc(v.compacts, func(c *Call) bool {
		return c.At >= want.Mod && c.Begin < at
	})
}

// dueText describes the expected event, if there is one.
func dueText(e *Event) string {
	if e == nil {
		return "nothing"
	}
	return e.String()
}

// due iterates over the events that a watch must get if it lives long enough.
type due struct {
	past  *past
	watch *Watch
	// entry and event are the position to look for the next event.
	entry, event int
	found        *Event
}

func (v *Verdict) due(w *Watch, start int64) *due {
	return &due{past: v.past, watch: w, entry: v.past.index(start-1) + 1}
}

// next returns the next event, nil if there is none.
func (d *due) next() *Event {
	for d.found == nil && d.entry < len(d.past.entries) {
		events := d.past.entries[d.entry].events
		if d.event == len(events) {
			d.entry, d.event = d.entry+1, 0
			continue
		}
		e := events[d.event]
		d.event++
		if within(e.Key, d.watch.From, d.watch.To) {
			if !d.watch.PrevKV {
				e.Prev = Pair{}
			}
			d.found = &e
		}
	}
	return d.found
}

func (d *due) pop() { d.found = nil }
