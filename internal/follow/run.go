package follow

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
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
// kv.ErrInvalid, if the node is to follow but its cluster is not new.
func (s *Store) Run(ctx context.Context) error {
	if err := s.begin(ctx); err != nil {
		return err
	}
	driving, stop := context.WithCancel(ctx)
	defer stop()
	loops := []func(){func() { s.drive(ctx); stop() }, func() { s.measureLag(driving) }}
	if s.tenant == nil {
		loops = append(loops, func() { s.mirrorUsers(ctx) })
	}
	if s.cfg.Runtime.Parallel(loops...); ctx.Err() != nil {
		s.clients.stop()
	}
	return nil
}

// begin reads the record, and writes the first one of a follower.
func (s *Store) begin(ctx context.Context) error {
	for {
		r, err := s.read(ctx)
		if err == nil && s.isNew(r.Epoch) {
			if err = s.checkNew(ctx); err == nil {
				_, err = s.write(ctx, record{Mode: wire.ModeCopying, Source: s.cfg.Endpoints})
			}
		}
		if errors.Is(err, kv.ErrInvalid) {
			// Another node may have been first, and copied keys already.
			if r, unknown := s.read(ctx); unknown == nil && r.Epoch == 0 {
				return fmt.Errorf("--follow: %w", err)
			}
		}
		if err == nil || !s.cfg.Runtime.Sleep(ctx, stepPause) {
			return nil
		}
	}
}

func (s *Store) checkNew(ctx context.Context) error {
	resp, err := s.Node.Range(ctx, kv.RangeRequest{CountOnly: true})
	if err == nil && resp.Revision > kv.FirstRevision {
		return kv.Invalid("this %s is at revision %d, and only a new one can follow; %s", s.noun(),
			int64(resp.Revision), s.either("start it with empty data directories, or without "+
				"--follow", "delete it first"))
	}
	return err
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
	// copyAt is the earliest time for another copy. Snapshots are a load for the source.
	copyAt time.Time
	// needs is how many bytes of the quota the last snapshot needed.
	needs int64
	// inDoubt means that a replayed change may be of another history: see resolve.
	inDoubt bool
}

func (s *Store) drive(ctx context.Context) {
	d := driver{Store: s}
	for pause := time.Duration(0); s.cfg.Runtime.Sleep(ctx, pause); {
		r, err := s.refresh(ctx)
		if err == nil && s.isIdle(r) {
			s.progress.update(func() { s.progress.problems = [tasks]string{} })
			return
		}
		if err == nil && s.leads() {
			err = d.step(ctx, r)
		}
		if !errors.Is(err, errSuperseded) && ctx.Err() == nil {
			s.report(taskReplay, err)
		}
		pause = pollPause
		if r != nil && r.Mode.Replays() {
			pause = stepPause
		}
	}
}

func (d *driver) step(ctx context.Context, r *record) (err error) {
	switch {
	case r.Mode == wire.ModePrimary && r.Epoch > d.pushed:
		if _, err = d.push(ctx, r); err == nil {
			d.pushed = r.Epoch
		}
	case r.Mode == wire.ModePrimary && r.Forced:
		err = d.fenceReturned(ctx, r)
	case r.Staged > 0:
		err = d.finishStaged(ctx, r)
	case r.Forced:
		err = d.force(ctx, r)
	case d.isOverdue(r):
		why := fmt.Sprintf("it did not finish within %v: %s", promotionMax, d.status(r).Problem)
		_, err = d.write(ctx, r.calledOff(why))
	case !r.Mode.TakesWrites() && len(d.endpoints(r)) > 0:
		err = d.runSession(ctx, r)
	}
	return err
}

// promotionMax is the time after which a promotion is called off, since nobody may be able to
// write meanwhile.
const promotionMax = 30 * time.Second

func (d *driver) isOverdue(r *record) bool {
	if d.promotion != r.Fence {
		d.promotion, d.promotionAt = r.Fence, d.cfg.Runtime.Now()
	}
	return r.state() == kv.Promoting && !r.Forced && d.since(d.promotionAt) > promotionMax
}
