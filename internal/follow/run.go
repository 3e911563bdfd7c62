package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

const (
	// pollPause is the time between two polls of the source for what makes no events.
	pollPause = time.Second
	// pollShare makes a poll that takes long wait so many times as long.
	pollShare = 20
	// stepPause is the time between two steps of a cluster that follows, if they end at once.
	stepPause = 100 * time.Millisecond
)

// Run does the node's part in following until ctx ends, or a tenant is idle. It returns early, with
// kv.ErrInvalid, if the node is to follow but its cluster can't.
func (s *Store) Run(ctx context.Context) error {
	if c := s.cfg.Cluster; c != nil {
		c.awake.Store(s, nil)
		defer c.awake.Delete(s)
	}
	for _, err := s.read(ctx); err != nil; _, err = s.read(ctx) {
		if !s.cfg.Runtime.Sleep(ctx, stepPause) {
			s.clients.stop()
			return nil
		}
	}
	driving, stop := context.WithCancel(ctx)
	defer stop()
	var refusal error
	begin := func() {
		if refusal = s.begin(driving); refusal != nil {
			stop()
		}
	}
	loops := []func(){func() { s.drive(driving); stop() }, func() { s.measureLag(driving) }}
	if s.tenant == nil {
		loops = append(loops, func() { s.mirrorUsers(driving) })
		loops = append(loops, begin, func() { s.endWatches(driving) })
	}
	if s.cfg.Host != nil {
		loops = append(loops, func() { s.keepAligned(driving) })
	}
	if s.cfg.Runtime.Parallel(loops...); ctx.Err() != nil || refusal != nil {
		s.clients.stop()
	}
	return refusal
}

// leads reports whether this node leads the system shard, and so takes the steps.
func (s *Store) leads() bool {
	standing := s.Standing()
	if s.tenant != nil {
		standing.Leader = s.tenant.Leader()
	}
	return standing.Leader == standing.Node
}

// driver takes the steps that the record asks for.
type driver struct {
	*Store
	// pushed is the last epoch of a primary that its shard is known to have.
	pushed uint64
	// promotion is the fence that it first saw at promotionAt.
	promotion   fenceID
	promotionAt time.Time
	// raised is the last fence that it has seen standing.
	raised       fenceID
	fencedLeases fencedLeases
	// copyAt is the earliest time for another copy. Snapshots are a load for the source.
	copyAt time.Time
	// needs is how many bytes of the quota the last snapshot needed.
	needs int64
	// inDoubt means that a replayed change may be of another history: see resolve.
	inDoubt bool
	retries retries
	// oversized is nil unless the source has a version that stops each session.
	oversized *oversized
}

// rest is the pause of a loop. Those that only poll share their wake-ups with the node's chores.
func (s *Store) rest(ctx context.Context, pause time.Duration) bool {
	if pause == pollPause {
		return s.cfg.Runtime.AwaitBeat(ctx, pause)
	}
	return s.cfg.Runtime.Sleep(ctx, pause)
}

func (s *Store) drive(ctx context.Context) {
	d, raises := driver{Store: s}, false
	for pause := time.Duration(0); s.rest(ctx, pause); {
		r, err := s.refresh(ctx)
		if err == nil && s.isIdle(r) {
			s.progress.update(func() { s.progress.problems = [tasks]string{} })
			return
		}
		if s.tenant == nil && !raises && s.shardMap().Raising() != nil {
			raises = true
			s.cfg.Go(s.keepRaising)
		}
		if err == nil && s.leads() {
			err = d.step(ctx, r)
		}
		if !errors.Is(err, errSuperseded) && ctx.Err() == nil {
			s.report(taskReplay, err)
		}
		pause = pollPause
		if r != nil && r.Mode.Replays() || s.isRaising() {
			pause = stepPause
		}
	}
}

func (d *driver) step(ctx context.Context, r *record) (err error) {
	if r, err = d.catchUpWithKeys(ctx, r); err != nil {
		return err
	}
	switch {
	case d.tenant == nil && d.isRaising(): // see keepRaising
	case d.isBehindCluster(r):
		_, err = d.align(ctx)
	case r.Mode == wire.ModePrimary && r.Epoch > d.pushed:
		if _, err = d.push(ctx, r); err == nil {
			d.pushed = r.Epoch
		}
	case r.observes():
		err = d.observe(ctx, r)
	case r.Staged > 0:
		err = d.finishStaged(ctx, r)
	case r.Forced:
		err = d.force(ctx, r)
	case d.mayHaveEnded(r):
		err = d.endedError()
	case d.isOverdue(r):
		why := fmt.Sprintf("it did not finish within %v", promotionMax)
		if problem := d.status(r).Problem; problem != "" {
			why += ": " + problem
		}
		_, err = d.write(ctx, r.calledOff(why))
	case len(d.endpoints(r)) == 0, r.InDoubt:
	case r.Mode == wire.ModeFenced:
		err = d.followSuccessor(ctx, r)
	case r.Mode.Replays():
		err = d.runSession(ctx, r)
	}
	return err
}
