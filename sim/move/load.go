package move

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// load is the clients of all clusters, for as long as they see one history.
type load struct {
	*history.History
	w *world
	// witness has the events of whichever cluster was the primary.
	witness *history.Watch
	clients []*task
	// stopping ends the clients, and judged the witness.
	stopping, judged bool
	// undisturbed is a cluster whose clients must see no errors.
	undisturbed *cluster
}

// beginLoad starts the clients. past has the revisions that the primary has kept of the last load.
func (w *world) beginLoad(past [][]history.Event) {
	l := &load{w: w, History: history.NewWithClock(func() time.Duration { return w.now })}
	w.load, l.witness = l, l.Witness(0)
	for _, events := range past {
		l.Record(callFor(events))
		l.witness.Tell(history.Told{Revision: events[0].Mod, Events: events})
	}
	for id := range 4 {
		c := drive.Client{History: l.History, ID: id, Rng: w.rng}
		l.repeat(200*time.Millisecond, func() { c.Step(l.issue) })
	}
	for range 2 {
		l.repeat(time.Second, l.holdLease)
		l.repeat(200*time.Millisecond, l.watch)
	}
	l.repeat(10*time.Second, l.compact)
}

func (l *load) repeat(pauseMax time.Duration, step func()) {
	w := l.w
	l.clients = append(l.clients, w.spawn(nil, func() {
		for !w.await(w.upTo(pauseMax), func() bool { return l.stopping }) {
			step()
		}
	}))
}

// beginWitness records the primary's events after a revision.
func (l *load) beginWitness(after kv.Revision) {
	w := l.w
	l.Saw(int64(after))
	w.spawn(nil, func() {
		for !l.judged {
			p, until := w.primary.anyProcess(), w.now+time.Second
			watch := p.watchFrom(after+1, func() bool {
				return l.judged || w.now > until || p.cluster != w.primary
			})
			for resp, err := watch.Next(tick); err == nil; resp, err = watch.Next(10 * tick) {
				if n := len(resp.Events); n > 0 {
					after = resp.Events[n-1].KV.ModRevision
					resp.Revision = after
					l.witness.Tell(drive.StoreTold(&resp, w.now))
				}
			}
			watch.Close()
		}
	})
}

// mayHaveCompacted tells the judge of a compaction that no client has asked for.
func (l *load) mayHaveCompacted(at kv.Revision) {
	l.Record(&history.Call{Request: history.Request{Kind: history.Compact, At: int64(at)}})
}

// mark puts a new value in a cluster.
func (l *load) mark(in *cluster) (c *history.Call) {
	l.w.eventually("a write to "+in.name, func() error {
		c = drive.Mark(markKey, fmt.Sprint(l.w.Random()))
		if l.issueAt(in.anyProcess(), c); c.Outcome != history.Answered {
			return errors.New(c.Error)
		}
		return nil
	})
	return c
}

const markKey = "mark"

// witnessed waits until the witness has a new write, and returns that.
func (l *load) witnessed() *history.Call {
	c := l.mark(l.w.primary)
	l.w.eventually("the witness", func() error {
		return errorUnless(l.witness.At() >= c.Revision, "it lacks %v", c)
	})
	return c
}

// judge ends the load, and checks its history.
func (l *load) judge() {
	w := l.w
	w.withoutFaults(func() {
		l.stopping = true
		w.eventually("the last answers", func() error {
			runs := func(t *task) bool { return !t.ended }
			pending := slices.ContainsFunc(l.clients, runs) || slices.ContainsFunc(w.writes, runs)
			return errorUnless(!pending, "a request is pending")
		})
		l.witnessed()
	})
	l.judged = true
	verdict := l.Judge()
	w.result.Reached["answers"] += verdict.Answered
	if len(verdict.Problems) > 0 {
		w.failf("the history is impossible: %v", verdict.Problems[0])
	}
}

// past returns the events up to and including a revision, by revision.
func (l *load) past(through kv.Revision) (past [][]history.Event) {
	for _, told := range l.witness.Told() {
		for _, e := range told.Events {
			switch last := len(past) - 1; {
			case e.Mod > int64(through):
			case last >= 0 && past[last][0].Mod == e.Mod:
				past[last] = append(past[last], e)
			default:
				past = append(past, []history.Event{e})
			}
		}
	}
	return past
}

// callFor returns a transaction that has made the events of a revision.
func callFor(events []history.Event) *history.Call {
	c := &history.Call{Outcome: history.Answered, Succeeded: true, Revision: events[0].Mod}
	for _, e := range events {
		a := history.Action{Kind: history.Put, From: e.Key, Value: e.Value, Lease: e.Lease}
		var part history.Part
		if e.Deleted {
			a.Kind, part.Deleted = history.Delete, 1
		}
		c.Then, c.Parts = append(c.Then, a), append(c.Parts, part)
	}
	return c
}

func errorUnless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
