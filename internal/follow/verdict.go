package follow

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// lagMax is the lag from which a promotion may not finish in time.
const lagMax = 10 * time.Second

// situation is all that a verdict depends on.
type situation struct {
	record *record
	// nodes has the facts of those that answer, ordered by their IDs.
	nodes []Facts
	// tenants are promoted together with the cluster. The keys are their names.
	tenants map[string]*kv.Verdict
}

// verdict says whether a follower could be promoted now, and what force would lose. It is pure, so
// nodes that hear each other give the same answer.
func (s situation) verdict() *kv.Verdict {
	o := &kv.Verdict{Obstacles: s.obstacles(), Loss: s.loss()}
	o.Forceable = s.hasQuorum() && (s.record.Mode == wire.ModeFollowing || s.record.Staged > 0)
	for _, name := range slices.Sorted(maps.Keys(s.tenants)) {
		t := s.tenants[name]
		o.Forceable = o.Forceable && t.Forceable
		if len(t.Obstacles) > 0 {
			o.Obstacles = append(o.Obstacles, fmt.Sprintf("tenant %s: %s", name, t.Obstacles[0]))
		}
		if o.Loss == nil || t.Loss == nil {
			o.Loss = nil
			continue
		}
		o.Loss.Seconds = max(o.Loss.Seconds, t.Loss.Seconds)
		o.Loss.Revisions += t.Loss.Revisions
	}
	if more := len(o.Obstacles) - obstaclesMax; more > 0 {
		o.Obstacles = append(o.Obstacles[:obstaclesMax], fmt.Sprintf("and %d more", more))
	}
	o.Promotable = len(o.Obstacles) == 0
	return o
}

// obstaclesMax bounds a status, since one cause may stop all tenants.
const obstaclesMax = 8

func (s situation) hasQuorum() bool {
	return slices.ContainsFunc(s.nodes, func(n Facts) bool { return n.Leads })
}

func (s situation) obstacles() (list []string) {
	addIf := func(holds bool, text string) {
		if holds && !slices.Contains(list, text) {
			list = append(list, text)
		}
	}
	r := s.record
	addIf(r.Moves, tenantMoves)
	addIf(!s.hasQuorum(), "no leader reports: a quorum is missing")
	addIf(r.Mode == wire.ModeCopying, "the copy of the source is not finished")
	addIf(r.Differs && s.problem(taskReplay) == "", "its keys differ from the source's")
	addIf(r.Overtaken, otherFence)
	addIf(r.Full, errOverQuota.Error())
	for t := range tasks {
		addIf(t != taskBegin && s.problem(t) != "", s.problem(t))
	}
	list = append(list, s.strays()...)
	loss := s.loss()
	addIf(len(list) == 0 && loss == nil, "it has not caught up with the source since it started")
	addIf(len(list) == 0 && loss.Seconds > lagMax.Seconds(),
		fmt.Sprintf("it is more than %v behind the source", lagMax))
	return list
}

// strays returns an obstacle for each endpoint that the fence would not reach.
func (s situation) strays() (list []string) {
	for i := range s.nodes {
		for _, stray := range s.nodes[i].Strays {
			list = append(list, "an endpoint is not used: "+stray)
		}
	}
	return union(list, nil)
}

// problem returns the first problem that a node has with one of the tasks, or "".
func (s situation) problem(with ...task) (text string) {
	for _, t := range with {
		for i := range s.nodes {
			text = cmp.Or(text, s.problemOf(&s.nodes[i], t))
		}
	}
	return text
}

// problemOf names the node if others have no problem with a task that all of them run.
func (s situation) problemOf(n *Facts, t task) string {
	isWell := func(f Facts) bool { return f.Problems[t] == "" }
	if t != taskLag && t != taskReconnect || isWell(*n) || !slices.ContainsFunc(s.nodes, isWell) {
		return n.Problems[t]
	}
	return fmt.Sprintf("node %s: %s", n.Name, n.Problems[t])
}

// revisions returns the highest that a node has seen here, and at the source.
func (s situation) revisions() (own, source kv.Revision) {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.Generation == s.record.Generation {
			own, source = max(own, n.Revision), max(source, n.SourceRevision)
		}
	}
	return own, source
}

// loss returns nil if no node knows when the follower last had all of its source.
func (s situation) loss() (loss *kv.LossBound) {
	for i := range s.nodes {
		n := &s.nodes[i]
		if n.Generation == s.record.Generation && n.CurrentAge != nil &&
			(loss == nil || n.CurrentAge.Seconds() < loss.Seconds) {
			loss = &kv.LossBound{Seconds: n.CurrentAge.Seconds()}
		}
	}
	if loss == nil || s.record.Overtaken { // the writes go to a cluster that nobody here asks
		return nil
	}
	own, source := s.revisions()
	loss.Revisions = int64(max(source-own, 0))
	return loss
}

// sourceFence says whether the source takes writes, if a promotion may have fenced it.
func (s situation) sourceFence() kv.SourceFence {
	r := s.record
	isSeen := slices.ContainsFunc(s.nodes, func(n Facts) bool { return n.Leads && n.SeesSource })
	switch {
	case r.state() == kv.Promoting || r.Mode.Replays() && r.Lifting:
		return kv.SourceUnknown
	case !r.observes() || isSeen:
		return r.Left
	}
	return r.unseenSource(slices.ContainsFunc(s.nodes, func(n Facts) bool {
		return n.Leads && n.Denied
	}))
}

// sourceRenewals counts the leases that clients keep alive at the old source.
func (s situation) sourceRenewals() (count int) {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.Leads && s.record.observes() {
			count = max(count, n.Renewed)
		}
	}
	return count
}
