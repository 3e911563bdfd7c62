package move

import (
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// anyProcess returns where a client goes next.
func (l *load) anyProcess() *process {
	if c := pick(l.w.rng, l.w.clusters); !c.hidden {
		return c.anyProcess()
	}
	return l.w.primary.anyProcess()
}

func (l *load) issue(c *history.Call) { l.issueAt(l.anyProcess(), c) }

// patience is short, so that requests which are held leave enough clients for others.
const patience = 700 * time.Millisecond

// ownFault matches the errors that a client causes.
var ownFault = regexp.MustCompile(`compacted|lease.* not found|future|not exist`)

// issueAt makes a call, and records it.
func (l *load) issueAt(p *process, c *history.Call) {
	w := l.w
	c.Begin = w.now
	sent, isUndisturbed := *c, l.undisturbed == p.cluster
	heard := p.state()
	request := w.spawn(p, func() { drive.Store{Store: p.front()}.Send(w.ctx, &sent) })
	w.writes = append(w.writes, request)
	if w.await(patience, request.hasEnded) {
		*c = sent
	}
	if isUndisturbed && c.Error != "" && !ownFault.MatchString(c.Error) {
		w.failf("a client of %v notices the promotion: %v", p, c)
	}
	if c.Outcome == history.Answered && !wrote(c) && p.cluster.mayBeStale(heard, c) {
		*c = history.Call{Request: c.Request, Client: c.Client, Outcome: history.Refused}
	}
	c.End, c.Error = w.now, fmt.Sprintf("(%v) %s", p, c.Error)
	l.Record(c)
}

// wrote reports whether a fence must refuse what a call has done.
func wrote(c *history.Call) bool {
	if c.Kind != history.Txn {
		return c.Kind != history.KeepAlive
	}
	isPut := func(a history.Action) bool { return a.Kind == history.Put }
	hasDeleted := func(p history.Part) bool { return p.Deleted > 0 }
	return slices.ContainsFunc(c.Branch(), isPut) || slices.ContainsFunc(c.Parts, hasDeleted)
}

// mayBeStale reports whether the manual allows a stale answer from a node that was in a state.
func (c *cluster) mayBeStale(heard kv.FollowState, call *history.Call) bool {
	switch {
	case c == c.w.primary:
		return false
	case c.etcd != nil, heard == kv.Primary:
		return true
	case heard == kv.Fenced: // it reads the past, and all keys until the fence is complete
		return call.Kind == history.Txn
	}
	return c.source != c.w.primary
}

// holdLease attaches a key of its own to a lease, and renews that a few times, often late.
func (l *load) holdLease() {
	const ttl = 3
	w, grant := l.w, &history.Call{Request: history.Request{Kind: history.Grant, TTL: ttl}}
	if l.issue(grant); grant.Outcome != history.Answered {
		return
	}
	put := drive.Mark(fmt.Sprint("lock/", grant.Lease), fmt.Sprint(w.Random()))
	put.Then[0].Lease = grant.Lease
	l.issue(put)
	for !w.oneIn(3) && !w.await(w.upTo(ttl*time.Second), func() bool { return l.stopping }) {
		renew := history.Request{Kind: history.KeepAlive, Lease: grant.Lease}
		l.issue(&history.Call{Request: renew})
	}
}

func (l *load) compact() {
	if at := l.witness.At() - l.w.rng.Int64N(40); at > 0 {
		l.issue(compaction(at))
	}
}

func compaction(at int64) *history.Call {
	return &history.Call{Request: history.Request{Kind: history.Compact, At: at}}
}

// watch watches all keys on one node for a while.
func (l *load) watch() {
	w, p := l.w, l.anyProcess()
	until, from := w.now+w.upTo(6*time.Second), max(1, l.Seen()-w.rng.Int64N(20))
	record := l.Watching(&history.Watch{
		Node: int(p.node.ID) - 1, From: "\x00", To: "\x00", Start: from, PrevKV: true,
	})
	w.sayf("%v is watched from %d", p, from)
	watch := p.watchFrom(kv.Revision(from), func() bool { return l.stopping || w.now > until })
	defer watch.Close()
	for last := kv.Revision(from); ; {
		resp, err := watch.Next(200 * time.Millisecond)
		switch {
		case err != nil:
			return
		case resp.Revision == 0:
			watch.Progress()
		case len(resp.Events) > 0 || resp.Revision >= last:
			last = resp.Revision
			record.Tell(drive.StoreTold(&resp, w.now))
		}
	}
}
