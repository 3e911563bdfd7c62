package move

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunTrouble gives a follower a source that is hard to follow. It must spare the source, keep its
// keys, and be ready for a promotion.
func RunTrouble(seed uint64) Result {
	p := troubles[seed%uint64(len(troubles))]
	return simulate(seed, func(w *world) {
		w.calm = true
		w.primary = w.found("a", 1, nil)
		w.primary.putAll([]byte("old"))
		c := w.found("b", 1, w.primary)
		c.readAll()
		w.reach(p.name)
		p.run(w, c)
		if len(c.readAll()) != largeKeys || c.saves > 0 {
			w.failf("the follower has not kept its keys")
		}
	})
}

var troubles = []procedure{
	{"broken snapshots", (*world).breakSnapshots},
	{"slow revision", (*world).slowDownWatches},
	{"empty replacement", (*world).replaceByEmpty},
	{"corrupt member", (*world).corruptMember},
	{"stray member", (*world).startStray},
	{"large delete", (*world).deleteMany},
	{"takeover", (*world).takeOverCorrupt},
}

// trouble is what is wrong with the source of a cluster.
type trouble struct {
	breaksSnapshots bool
	// snapshots counts those that were broken.
	snapshots int
	// delay is how long a new watch takes to its first response.
	delay time.Duration
	// replaced means that the endpoints lead to another history with the same cluster ID.
	replaced bool
	// isCorrupt raises an alarm for a member.
	isCorrupt bool
	// watches counts the follower's, and guard is the last one of a recorded source.
	watches int
	guard   follow.Guard
}

// troubled is a source with the trouble of its cluster.
type troubled struct {
	*source
	guard follow.Guard
}

func (s troubled) Head(ctx context.Context, at kv.Revision) (follow.Head, error) {
	head, err := s.source.Head(ctx, at)
	_, adopts := s.guard.(follow.Unrecorded)
	if !adopts {
		s.from.trouble.guard = s.guard
	}
	head.Replaced = s.from.trouble.replaced && !adopts
	return head, err
}

func (s troubled) Snapshot(
	ctx context.Context, progress func(_, _ int64),
) (io.ReadSeekCloser, error) {
	if t := &s.from.trouble; t.breaksSnapshots {
		t.snapshots++
		return nil, errors.New("the snapshot breaks off")
	}
	return s.source.Snapshot(ctx, progress)
}

func (s troubled) Watch(ctx context.Context, from kv.Revision) (follow.Stream, error) {
	s.from.trouble.watches++
	stream, err := s.source.Watch(ctx, from)
	return lateStream{stream, s.w, s.w.now + s.from.trouble.delay}, err
}

func (s troubled) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	if s.from.trouble.isCorrupt {
		return []kv.Alarm{{Node: 1, Kind: kv.AlarmCorrupt}}, nil
	}
	return s.source.Alarms(ctx)
}

// lateStream delivers nothing before a time.
type lateStream struct {
	follow.Stream
	w  *world
	at time.Duration
}

func (s lateStream) Next(wait time.Duration) (kv.WatchResponse, error) {
	if s.w.now < s.at {
		s.w.sleep(wait)
		return kv.WatchResponse{}, nil
	}
	return s.Stream.Next(wait)
}

// whileCut runs f while a follower has lost its watch.
func (c *cluster) whileCut(f func()) {
	c.cuts++
	c.w.sleep(time.Second)
	f()
	c.cuts--
}

func (w *world) breakSnapshots(c *cluster) {
	c.trouble.breaksSnapshots = true
	c.whileCut(func() {
		at := c.source.putAll([]byte("new"))
		c.source.eventually("a compaction", func(p *process) error {
			return errOf(p.Compact(w.ctx, at))
		})
	})
	const lasts, triesMax = 20 * time.Second, 10
	if w.sleep(lasts); c.trouble.snapshots == 0 || c.trouble.snapshots > triesMax {
		w.failf("%d snapshots in %v", c.trouble.snapshots, lasts)
	}
	broken := c.trouble.snapshots
	w.await(recoveryMax, func() bool { return c.trouble.snapshots > broken })
	c.cuts++
	began := w.now
	if c.insist(follow.Request{Force: true}); w.now-began > 3*time.Second {
		w.failf("the promotion has waited %v for the next try", w.now-began)
	}
}

// slowDownWatches lets a revision take longer to arrive than the follower waits at first.
func (w *world) slowDownWatches(c *cluster) {
	c.trouble.delay = 11 * time.Second
	c.whileCut(func() { c.source.putAll([]byte("new")) })
}

func (w *world) replaceByEmpty(c *cluster) {
	c.whileCut(func() {
		c.source, c.trouble.replaced = w.found("empty", 1, nil), true
		c.source.id = w.primary.id
	})
	w.sleep(3 * time.Second)
	read := func(p *process) error { return errOf(p.store.Range(w.ctx, kv.RangeRequest{})) }
	if c.try(read) == nil {
		w.failf("a read takes the replacement for the source")
	}
	c.whileCut(func() { c.source, c.trouble.replaced = w.primary, false })
}

// corruptMember lets the follower reach a member with other values, of which the source knows.
func (w *world) corruptMember(c *cluster) {
	c.trouble.isCorrupt = true
	if _, err := c.ask(follow.Request{}); !errors.Is(err, kv.ErrInvalid) {
		w.failf("the promotion beside an alarm: %v", err)
	}
	c.whileCut(func() {
		c.source = w.found("corrupt", 1, nil)
		c.source.id = w.primary.id
		c.source.putAll([]byte("bad"))
	})
	w.sleep(3 * time.Second)
	c.whileCut(func() { c.source, c.trouble.isCorrupt = w.primary, false })
}
