package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// fenceID names a fence: an alarm CORRUPT for a member that does not exist. etcd applies no write
// while it has such an alarm, and Miruvor takes it as the request to do the same.
//
//	kv.FenceMagic, 16 bits | the follower's cluster ID, lowest 24 bits | random, 24 bits
type fenceID uint64

const fenceField = 1<<24 - 1

func newFence(of kv.ClusterID, random uint64) fenceID {
	return fenceID(kv.FenceMagic<<48 | uint64(of)&fenceField<<24 | random&fenceField)
}

func (f fenceID) isOf(c kv.ClusterID) bool { return f == newFence(c, uint64(f)) }

func (f fenceID) alarm() kv.Alarm { return kv.Alarm{Node: kv.NodeID(f), Kind: kv.AlarmCorrupt} }

// fenceOf returns the fence that an alarm is, or 0.
func fenceOf(a kv.Alarm) fenceID {
	if !a.IsFence() {
		return 0
	}
	return fenceID(a.Node)
}

// probe changes nothing, but a fence refuses it.
var probe = kv.TxnRequest{
	Compares: []kv.Compare{{Key: []byte{0}, Target: kv.CompareVersion, Relation: kv.Less}},
	Success:  []kv.Op{{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte{0})}}},
}

var (
	errIgnoresFence = kv.Invalid("the source ignores the fence; upgrade it")
	errFollowsThird = kv.Invalid("it follows a third cluster; promote it first")
)

// raiseFence stops the writes of a source. It returns kv.ErrInvalid if that is impossible.
func raiseFence(ctx context.Context, source Source, f fenceID) error {
	if _, err := source.RaiseAlarm(ctx, f.alarm()); err != nil {
		return fmt.Errorf("fence the source: %w", err)
	}
	switch _, err := source.Txn(ctx, probe); {
	case err == nil:
		return errIgnoresFence
	case !errors.Is(err, kv.ErrFenced):
		return fmt.Errorf("test the fence: %w", err)
	}
	return nil
}

// errOtherFence means that two followers of one source were promoted.
var errOtherFence = kv.Invalid(otherFence)

const otherFence = "another cluster has fenced the source, and may have taken over"

// liftFences lifts the fences of promotions that were called off, and reports whether that of r
// stands. It returns errOtherFence.
func liftFences(ctx context.Context, source Source, r *record) (stands bool, _ error) {
	alarms, err := source.Alarms(ctx)
	for _, a := range alarms {
		switch f := fenceOf(a); {
		case f == 0:
		case f == r.Fence:
			stands = true
		case slices.Contains(r.Lifted, f):
			if _, err := source.ClearAlarm(ctx, a); err != nil {
				return false, fmt.Errorf("lift the fence: %w", err)
			}
		default:
			err = errOtherFence
		}
	}
	return stands, err
}

// Alarms implements kv.Maintainer. It lists the fence too.
func (s *Store) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	var alarms []kv.Alarm
	var r *record
	var listErr, readErr error
	s.cfg.Runtime.Parallel(
		func() { alarms, listErr = s.Node.Alarms(ctx) },
		func() { r, readErr = s.read(ctx) },
	)
	if err := cmp.Or(listErr, readErr); err != nil {
		return nil, err
	}
	if r.state() == kv.Fenced {
		alarms = append(slices.Clip(alarms), r.Fence.alarm())
	}
	return alarms, nil
}

// RaiseAlarm implements kv.Maintainer. For a fence it returns once no write can get a revision.
func (s *Store) RaiseAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	f := fenceOf(a)
	if f == 0 {
		return s.Node.RaiseAlarm(ctx, a)
	}
	// Others may raise the same fence. The pause grows until one of them can finish within it.
	for pause := retryPause; ; pause *= 2 {
		changed, err = s.acceptFence(ctx, f)
		if !errors.Is(err, errSuperseded) || !s.cfg.Runtime.Sleep(ctx, pause) {
			return changed, err
		}
	}
}

// acceptFence raises another cluster's fence in this one. It returns errSuperseded.
func (s *Store) acceptFence(ctx context.Context, f fenceID) (changed bool, _ error) {
	r, err := s.read(ctx)
	switch {
	case err != nil:
		return false, err
	case r.Mode.Replays() || s.isNew(r.Mode, r.Epoch):
		return false, errFollowsThird
	case r.Mode != wire.ModePrimary && r.Fence != f:
		return false, errOtherFence
	}
	if err = s.checkFencer(ctx); err == nil {
		err = s.fenceSelf(ctx, r, f)
	}
	return r.Mode == wire.ModePrimary, cmp.Or(err, s.checkFencer(ctx)) // the first may be new
}

// fenceSelf raises a fence in a primary, or finishes doing so.
func (s *Store) fenceSelf(ctx context.Context, r *record, f fenceID) (err error) {
	if r.Mode == wire.ModePrimary {
		next := r.draining(f)
		if s.setting.isApplied() {
			next.ServedWith = s.cfg.Endpoints
		}
		r, err = s.write(ctx, next)
	}
	if err == nil {
		_, err = s.Node.Leases(ctx) // waits for the revocations that have begun
	}
	if err != nil {
		return err
	}
	next := *r
	next.Mode = wire.ModeFenced
	if _, _, err = s.setTwice(ctx, next); err != nil {
		return err
	}
	return s.alignTenants(ctx)
}

// draining returns the record with which a primary begins to raise a fence.
func (r *record) draining(f fenceID) record {
	return record{
		Mode: wire.ModeDraining, Epoch: r.Epoch, Generation: r.Generation, Fence: f,
		Lifted: r.Lifted, Stays: union(r.Stays, r.Source), IDs: r.IDs,
		descent: r.descent, Rival: r.Rival, ServedWith: r.ServedWith,
		History: r.History, Recoveries: r.Recoveries,
	}
}

// ClearAlarm implements kv.Maintainer. Without its fence the cluster takes writes again.
func (s *Store) ClearAlarm(ctx context.Context, a kv.Alarm) (changed bool, err error) {
	f := fenceOf(a)
	if f == 0 {
		return s.Node.ClearAlarm(ctx, a)
	}
	r, err := s.read(ctx)
	if err != nil || r.state() != kv.Fenced || r.Fence != f {
		return false, err
	}
	if r.Tied {
		return false, errTied
	}
	_, _, err = s.set(ctx, record{
		Epoch: r.Epoch, Generation: r.Generation, Lifted: r.liftedWithFence(),
		Stays: union(r.Stays, s.situation(r).settings()), IDs: s.ownIDs(r),
		descent: r.descent, Rival: r.Rival, History: r.History, Recoveries: r.Recoveries,
	})
	if err == nil {
		_ = s.alignTenants(ctx) // else each does it by itself
	}
	return err == nil, err
}
