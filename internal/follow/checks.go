package follow

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// checkPause is the time between two looks for what would stop a promotion, but not the replay.
	checkPause = 5 * time.Second
)

var errSourceMoves = fmt.Errorf("the source can't be fenced: %w. After --force, that third "+
	"cluster still takes writes, which no longer arrive here", errFollowsThird)

// checker looks for such obstacles on the leader.
type checker struct {
	*Store
	polled        markedPoll
	checkedAt     time.Time
	reconnectedAt time.Time
	// found is the last obstacle. It stays while the source does not answer.
	found error
}

// check reports them, if it is time for that.
func (c *checker) check(ctx context.Context, r *record) {
	switch {
	case r.state() != kv.Following || !c.leads():
		c.found = nil
		c.report(taskCheck, nil)
	case c.since(c.checkedAt) >= checkPause:
		err := c.polled.run(c.Store, r, func() error {
			if err := c.checkAlarms(ctx); err != nil {
				return err
			}
			return c.checkFenceable(ctx, r)
		})
		if !kv.IsUnanswered(err) {
			c.checkedAt, c.found = c.cfg.Runtime.Now(), err
		}
		c.report(taskCheck, cmp.Or(c.found, err))
	}
}

func (c *checker) checkAlarms(ctx context.Context) error {
	alarms, err := c.Node.Alarms(ctx)
	if len(alarms) > 0 {
		return fmt.Errorf("this %s has the alarm %v", c.noun(), alarms[0].Kind)
	}
	return err
}

// disarmNoSpace is for a primary that becomes a standby. The operator will make room, and disarm,
// at the new primary. The node raises the alarm again if it is short of space itself.
func (s *Store) disarmNoSpace(ctx context.Context) error {
	alarms, err := s.Node.Alarms(ctx)
	for _, a := range alarms {
		if err == nil && a.Kind == kv.AlarmNoSpace {
			_, err = s.Node.ClearAlarm(ctx, a)
		}
	}
	return err
}

func (c *checker) checkFenceable(ctx context.Context, r *record) error {
	source, err := c.sourceFor(r)
	if err != nil {
		return err
	}
	switch theirs, err := askLineage(ctx, source.Range); {
	case err != nil:
		return err
	case theirs.isFollower():
		return errSourceMoves
	}
	return checkSound(ctx, source)
}

// checkSound refuses a source that has found a corrupt member. Any endpoint may lead to that.
func checkSound(ctx context.Context, source Source) error {
	alarms, err := source.Alarms(ctx)
	for _, a := range alarms {
		if a.Kind == kv.AlarmCorrupt && fenceOf(a) == 0 {
			return kv.Invalid("the source has the alarm %v for its member %x, so a copy may be "+
				"wrong; remove the damaged member and disarm the alarm, or stop the source",
				a.Kind, uint64(a.Node))
		}
	}
	return err
}
