package etcdclient

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// survey has the probes of all endpoints, and what follows from them. It is immutable.
type survey struct {
	channels []*channel
	ruling
	// repeats counts the surveys before it that had the same replacement, and found no source.
	repeats int
	// The next survey begins at retryAt if a call needs it, and else at dueAt.
	retryAt, dueAt time.Time
}

const (
	// The pauses between two surveys grow up to these, while calls fail and while they don't.
	surveyRetryMax = 500 * time.Millisecond
	surveyPauseMax = time.Minute
	// repeatsMin is how many new connections have to confirm that the source is gone. Behind a load
	// balancer, the next may lead to it.
	repeatsMin = 12
)

// accepts reports whether calls for a source may go to an endpoint. source may be 0.
func (s *survey) accepts(i int, source kv.ClusterID) bool {
	ch := s.channels[i]
	return ch.err == nil && s.strays[i] == "" && !ch.hasChanged() &&
		(source == 0 || ch.Cluster == source)
}

func (s *survey) acceptsAny(source kv.ClusterID) bool {
	for i := range s.channels {
		if s.accepts(i, source) {
			return true
		}
	}
	return false
}

func (s *survey) hasChanged() bool { return slices.ContainsFunc(s.channels, (*channel).hasChanged) }

func (s *survey) describeStrays() (list []string) {
	for i, why := range s.strays {
		if errors.Is(s.channels[i].err, kv.ErrNotReady) && s.acceptsAny(0) {
			why = "refuses the user whom the source accepts"
		}
		if why != "" {
			list = append(list, s.channels[i].endpoint+" "+why)
		}
	}
	return list
}

// replaced is the error of a call whose source has given way to another cluster.
type replaced struct {
	error
	by follow.Head
}

func (e replaced) Unwrap() error { return e.error }

// failure says why no endpoint is accepted.
func (s *survey) failure() error {
	reasons := s.describeStrays()
	if s.repeats >= repeatsMin {
		err := kv.Because(kv.ErrNoLeader, "%s", strings.Join(reasons, "; "))
		return replaced{err, s.replacement}
	}
	if len(reasons) > 0 {
		reasons = append(reasons, "to follow another cluster, set --follow anew to only that")
	}
	for _, ch := range s.channels {
		switch {
		case errors.Is(ch.err, kv.ErrNoLeader):
			reasons = append(reasons, ch.err.Error())
		case ch.err != nil:
			return ch.err
		}
	}
	if len(reasons) == 0 {
		return errNotConnected
	}
	return kv.Because(kv.ErrNoLeader, "%s", strings.Join(slices.Compact(reasons), "; "))
}

var errNotConnected = kv.Because(kv.ErrNoLeader, "there is no connection to the source")

// surveyor runs one survey at a time. Only calls start one, so an unused client sends nothing.
type surveyor struct {
	guard follow.Guard
	// ctx ends when the client is closed.
	ctx    context.Context
	cancel context.CancelFunc

	mu   sync.Mutex
	last *survey
	// running is closed at the end of the survey that runs, and nil if none does.
	running chan struct{}

	// The survey that runs owns these.
	judge   judge
	backoff sched.Backoff
}

// current returns the last survey. If that accepts no endpoint, it waits for the next.
func (v *surveyor) current(ctx context.Context, source kv.ClusterID) *survey {
	s := v.latest()
	if s.acceptsAny(source) {
		if s.hasChanged() || time.Now().After(s.dueAt) {
			v.start()
		}
		return s
	}
	select {
	case <-v.start():
	case <-ctx.Done():
	}
	return v.latest()
}

func (v *surveyor) latest() *survey {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.last
}

// start starts a survey unless one runs, and returns a channel that is closed after it.
func (v *surveyor) start() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.running == nil {
		v.running = make(chan struct{})
		go func(last *survey) {
			next := v.run(last)
			v.mu.Lock()
			defer v.mu.Unlock()
			close(v.running)
			v.last, v.running = next, nil
		}(v.last)
	}
	return v.running
}

// close waits for the survey that runs, and closes the connections.
func (v *surveyor) close() {
	v.cancel()
	<-v.start()
	for _, ch := range v.latest().channels {
		ch.conn.close()
	}
}

// run returns the survey after s.
func (v *surveyor) run(s *survey) *survey {
	if (sched.RealTime{}).Sleep(v.ctx, time.Until(s.retryAt)); v.ctx.Err() != nil {
		return s
	}
	if s.hasChanged() {
		v.backoff.Reset()
	}
	s = v.probeAll(s)
	for s.replacement.Replaced && s.repeats < repeatsMin {
		s = v.probeAll(s)
	}
	pause := v.backoff.Next(surveyPauseMax)
	s.retryAt = time.Now().Add(min(pause, surveyRetryMax))
	if !slices.ContainsFunc(s.channels, func(ch *channel) bool { return ch.err != nil }) &&
		s.describeStrays() == nil {
		pause = surveyPauseMax
	}
	s.dueAt = time.Now().Add(pause)
	v.guard.Report(s.describeStrays())
	return s
}

func (v *surveyor) probeAll(last *survey) *survey {
	want := v.guard.Identity()
	own, err := v.guard.Sample(v.ctx)
	next, found := &survey{channels: slices.Clone(last.channels)}, make(probes, len(last.channels))
	var probing sync.WaitGroup
	for i, old := range last.channels {
		probing.Go(func() {
			ch := &channel{member: old.member, conn: last.nextConnection(i)}
			if ch.err = err; err == nil {
				ch.identify(v.ctx, want, &own)
			}
			// An endpoint stays accepted while it is slow, or has no leader.
			if ch.continues = last.accepts(i, want.Source); ch.err == nil || !ch.continues {
				next.channels[i] = ch
			}
			found[i] = &next.channels[i].probe
		})
	}
	probing.Wait()
	if want.Follower == 0 { // whatever is left of an old source has to be fenced
		v.judge = judge{suspects: make([]bool, len(found))}
	}
	next.ruling = v.judge.decide(want.Source, found)
	a, b := last.replacement, next.replacement
	if a.Replaced && b.Replaced && a.Cluster == b.Cluster {
		next.repeats = last.repeats + 1
	}
	return next
}

// nextConnection replaces the connection of an endpoint that is a stray or refuses the user, so
// that a load balancer chooses again.
func (s *survey) nextConnection(i int) *connection {
	ch := s.channels[i]
	if s.strays[i] != "" || errors.Is(ch.err, kv.ErrNotReady) {
		if conn, err := newConnection(ch.endpoint, ch.options); err == nil {
			ch.conn.close()
			return conn
		}
	}
	return ch.conn
}
