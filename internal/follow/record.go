package follow

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// record is the replicated state: the core's mode, and the JSON in its Data. It is immutable.
type record struct {
	Mode  wire.Mode `json:"-"`
	Epoch uint64    `json:"-"`
	// Nonce tells the writer of a record from another who proposed the same.
	Nonce uint64 `json:"nonce"`

	Source  []string     `json:"source,omitempty"`
	Cluster kv.ClusterID `json:"cluster,omitempty"`
	descent
	// History is that of the keys: the source's, or after a forced promotion a child of it. It is
	// zero if the source has told none. Recoveries is recovery.Count as of when it was set.
	History    kv.History `json:"history,omitzero"`
	Recoveries uint64     `json:"recoveries,omitempty"`
	// Access is set while a tenant has to call its source. Named is the epoch that has set it.
	Access *Access `json:"access,omitempty"`
	Named  uint64  `json:"named,omitempty"`
	// Tied means that a tenant follows or is fenced together with its cluster. Drained is the
	// cluster's fence, once the tenant has the last write before that.
	Tied    bool    `json:"tied,omitempty"`
	Drained fenceID `json:"drained,omitempty"`
	// Moves means that the source of a tied tenant follows a third cluster, or is fenced by one.
	Moves bool `json:"moves,omitempty"`
	// Full means that a tenant which follows is over its quota.
	Full bool `json:"full,omitempty"`
	// Session identifies the session that replays.
	Session uint64 `json:"session,omitempty"`
	// Generation is the epoch at which the history last broke off, by a copy or a forced promotion.
	Generation  uint64 `json:"generation,omitempty"`
	StartedOver string `json:"started_over,omitempty"`
	// Staged is the number of parts of the snapshot that is being replayed, if the shard has them.
	Staged int `json:"staged,omitempty"`
	// Differs means that the source was found with other keys or another history, and not with the
	// same since. StartOver means that the operator has then asked for a new copy.
	Differs   bool `json:"differs,omitempty"`
	StartOver bool `json:"start_over,omitempty"`
	// LacksTenant means that the source was found without a tenant that nobody has deleted. Then
	// the histories differ even if the keys are equal.
	LacksTenant bool `json:"lacks_tenant,omitempty"`
	// Overtaken means that another follower has fenced the source, whose keys may then be stale.
	Overtaken bool `json:"overtaken,omitempty"`

	// Fence is the one of the promotion that is under way or done, or the one that fences this
	// cluster. Lifted are those of promotions that were called off; CalledOff says why.
	Fence     fenceID   `json:"fence,omitempty"`
	Lifted    []fenceID `json:"lifted,omitempty"`
	CalledOff string    `json:"called_off,omitempty"`
	// LiftedUnknown means that a fence was disarmed under 0.3.0, which did not record it.
	LiftedUnknown bool `json:"lifted_unknown,omitempty"`
	// Deadline ends the promotion, by the clock of the node that has recorded it.
	Deadline time.Time `json:"deadline,omitzero"`
	// PromotingAfter is Store.recoveries as of when Fence, Drained or RaisedTo was set for a
	// promotion. After a later recovery, the lost nodes may have ended that one and taken writes.
	PromotingAfter uint64 `json:"promoting_after,omitempty"`
	// Lifting is set from a call-off until the source is seen without the fences of Lifted.
	Lifting bool `json:"lifting,omitempty"`
	// Forced is set from the start of a forced promotion until the source is fenced.
	Forced bool `json:"forced,omitempty"`
	// Last is the last revision of the source before the promotion, PauseMillis how long the fence
	// held writes.
	Last        kv.Revision `json:"last,omitempty"`
	PauseMillis int64       `json:"pause_ms,omitempty"`
	// RaisedTo is where a forced promotion goes on. It is set with Last, but not by 0.4.0.
	RaisedTo kv.Revision `json:"raised_to,omitempty"`
	// Loss is what was known when the promotion was forced.
	Loss *Loss `json:"loss,omitempty"`
	// Left is what was last seen of a primary's old source.
	Left kv.SourceFence `json:"left,omitempty"`
	// Stays has the endpoints that may stay in the settings of a primary.
	Stays []string `json:"stays,omitempty"`
	// IDs are those under which the cluster has been a primary with them. A recovery gives it
	// another one, and its successor knows only the old one.
	IDs []kv.ClusterID `json:"ids,omitempty"`
	// Rival is a second primary that the status has reported. A node that starts does not fence the
	// cluster for it: other nodes may serve, or the operator has disarmed that fence.
	Rival kv.ClusterID `json:"rival,omitempty"`
	// ServedWith has the endpoints that were in the settings when a fence stopped its service.
	ServedWith []string `json:"served_with,omitempty"`
	// Confirmed means that the operator has asked for the fence after the promotion.
	Confirmed bool `json:"confirmed,omitempty"`
	// InDoubt means that it has fenced itself, since another cluster may take its writes.
	InDoubt bool `json:"in_doubt,omitempty"`
}

func (r *record) state() kv.FollowState {
	switch {
	case r.Mode == wire.ModePrimary:
		return kv.Primary
	case r.Mode == wire.ModeCopying:
		return kv.Copying
	case r.Mode != wire.ModeFollowing:
		return kv.Fenced
	case r.Fence != 0:
		return kv.Promoting
	}
	return kv.Following
}

// forwards reports whether the source takes the writes of clients.
func (r *record) forwards() bool { return r.Mode == wire.ModeFollowing && !r.Forced }

// liftedMax is the number of promotions that may be called off while a request of the first is
// still on its way.
const liftedMax = 16

// calledOff returns r without its promotion, if it has one.
func (r *record) calledOff(why string) record {
	next := *r
	if r.state() == kv.Promoting {
		next.Lifted, next.Lifting = r.liftedWithFence(), true
		next.Fence, next.CalledOff = 0, why
	}
	return next
}

func (r *record) liftedWithFence() []fenceID {
	return append(slices.Clone(r.Lifted[max(len(r.Lifted)-liftedMax, 0):]), r.Fence)
}

// errSuperseded means that somebody else has changed the record.
var errSuperseded = kv.Because(kv.ErrConflict, "the state of following has changed meanwhile")

// current returns the last record that the node has heard of. It blocks only if that is new.
func (s *Store) current(ctx context.Context) (*record, error) {
	_, epoch := s.Mode()
	if r := s.known.Load(); r != nil && r.Epoch >= epoch {
		return r, nil
	}
	return s.read(ctx)
}

// read reads the record linearizably.
func (s *Store) read(ctx context.Context) (r *record, _ error) {
	defer func(began time.Time) { s.noteQuiet(r, began) }(s.cfg.Runtime.Now())
	req, known := wire.Follow{Op: wire.FollowGet}, s.known.Load()
	if known != nil {
		req.Epoch = known.Epoch
	}
	resp, err := s.Follow(ctx, req)
	if err != nil && !errors.Is(err, kv.ErrInvalid) { // from a release that can't follow
		return nil, err
	}
	if known != nil && known.Epoch == resp.Epoch { // the response has no data then
		return known, nil
	}
	return s.learn(resp.ModeState)
}

// inferMissing sets the fields that 0.3.0 did not store.
func (s *Store) inferMissing(r *record) {
	if r.From == nil && r.Cluster != 0 && !r.Tied {
		r.From = map[kv.ClusterID]uint64{r.Cluster: 0}
	}
	switch {
	case s.tenant != nil || r.Mode != wire.ModePrimary || r.Forced:
	case r.Fence != 0:
		r.Left = cmp.Or(r.Left, kv.SourceFenced)
	case r.Epoch > 0 && len(r.IDs) == 0:
		r.LiftedUnknown = true
	}
}

// learn decodes a record, and publishes it unless a later one is known.
func (s *Store) learn(state wire.ModeState) (*record, error) {
	if r := s.known.Load(); r != nil && r.Epoch == state.Epoch {
		return r, nil
	}
	r := &record{Mode: state.Mode, Epoch: state.Epoch}
	if err := json.Unmarshal(state.Data, r); err != nil && r.Epoch > 0 {
		return nil, fmt.Errorf("%w: the state of following: %w", kv.ErrCorrupt, err)
	}
	s.inferMissing(r)
	s.setting.note(r)
	for {
		before := s.known.Load()
		if before != nil && before.Epoch >= r.Epoch {
			return r, nil
		}
		if s.known.CompareAndSwap(before, r) {
			s.changed(before, r)
			return r, nil
		}
	}
}

func (s *Store) changed(before, r *record) {
	if r.Epoch > 0 && (before == nil || before.state() != r.state()) {
		s.cfg.Log.Info("the state of following has changed", "state", r.state(),
			event.Promotion, event.Subject())
	}
	if before != nil && before.Generation != r.Generation {
		s.streams.closeBefore(r.Generation)
		s.forwarded.reset()
	}
	if before != nil && before.state() == kv.Fenced {
		s.standbys.forget(before.Fence)
	}
	if !s.isIdle(r) {
		s.wake()
	}
}

// write replaces the record of which next is a changed copy. It returns errSuperseded.
func (s *Store) write(ctx context.Context, next record) (*record, error) {
	if next.Mode == wire.ModePrimary && !next.observes() {
		next.Access, next.Named = nil, 0
	}
	next.Nonce = s.cfg.Runtime.Random()
	data, err := json.Marshal(&next)
	if err != nil {
		return nil, err
	}
	began := s.cfg.Runtime.Now()
	resp, err := s.persist(ctx, wire.Follow{
		Op:        wire.FollowSet,
		ModeState: wire.ModeState{Mode: next.Mode, Epoch: next.Epoch + 1, Data: data},
	})
	if err != nil {
		return nil, err
	}
	r, err := s.learn(resp.ModeState)
	if s.noteQuiet(r, began); err == nil && r.Nonce != next.Nonce {
		return nil, errSuperseded
	}
	return r, err
}

// push passes a record's mode to the shard that assigns revisions, and returns its revision.
func (s *Store) push(ctx context.Context, r *record) (kv.Revision, error) {
	resp, err := s.pushState(ctx, r)
	return resp.Revision, err
}

func (s *Store) pushState(ctx context.Context, r *record) (wire.Followed, error) {
	resp, err := s.persist(ctx, wire.Follow{
		Op: wire.FollowPush, ModeState: wire.ModeState{Mode: r.Mode, Epoch: r.Epoch},
	})
	if err == nil && resp.Epoch != r.Epoch {
		err = errSuperseded
	}
	return resp, err
}

// set is write and push.
func (s *Store) set(ctx context.Context, next record) (r *record, at kv.Revision, err error) {
	if r, err = s.write(ctx, next); err == nil {
		at, err = s.push(ctx, r)
	}
	return r, at, err
}

// setTwice is set for a mode that must stop something. A leader accepts requests between proposing
// a mode and applying it. The second entry follows all of these in the log.
func (s *Store) setTwice(ctx context.Context, next record) (*record, kv.Revision, error) {
	r, _, err := s.set(ctx, next)
	if err != nil {
		return nil, 0, err
	}
	return s.set(ctx, *r)
}

// persistTries outlasts a change of leader.
const persistTries = 4

// persist repeats a request whose outcome is unknown.
func (s *Store) persist(ctx context.Context, req wire.Follow) (wire.Followed, error) {
	for try := 1; ; try++ {
		resp, err := s.Follow(ctx, req)
		if !kv.IsUnanswered(err) && !errors.Is(err, kv.ErrUncertain) || try == persistTries ||
			!s.cfg.Runtime.Sleep(ctx, retryPause) {
			return resp, err
		}
	}
}
