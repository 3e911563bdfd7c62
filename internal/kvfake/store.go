// Package kvfake is a kv.Store in memory, for tests of code that uses that interface.
//
// It implements etcd's data model as simply as possible: one mutex, and every version
// of every key in memory. Read it to find out what the right response is. It passes the
// same suite, kvtest, as the real store. It bounds only requests. An expired lease is
// removed by the next call, or by a timer soon after it is due.
package kvfake

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Store is a kv.Store, a kv.Maintainer and a kv.NodeAdmin. Use New.
type Store struct {
	limits kv.Limits
	now    func() time.Time

	mu sync.Mutex
	// revision is the revision of the last write.
	revision kv.Revision
	// compacted is the oldest revision that can still be read, 0 if all can.
	compacted kv.Revision
	history   history
	leases    map[kv.LeaseID]*lease
	// timer runs Expire when the next lease is due; nil before the first.
	timer   *time.Timer
	streams map[*stream]bool
	// standing is the result of Standing, alarms has the raised alarms, sorted.
	standing kv.Standing
	alarms   []kv.Alarm
	records  map[kv.RecordName]record
	// nodes are those that Status lists. lastNode is the highest ID that one ever had, if
	// that is not in nodes.
	nodes    []kv.NodeStatus
	lastNode kv.NodeID
	shards   shards
}

// shards are those that the store claims to have: splits are the keys at which they were split, and
// moving those that were told to move.
type shards struct {
	splits []string
	moving []kv.ShardID
}

// Option configures New.
type Option func(*Store)

// WithLimits replaces kv.DefaultLimits.
func WithLimits(l kv.Limits) Option {
	return func(s *Store) { s.limits = l }
}

// WithClock replaces time.Now as the clock of leases.
func WithClock(now func() time.Time) Option {
	return func(s *Store) { s.now = now }
}

// New makes an empty store at kv.FirstRevision.
func New(opts ...Option) *Store {
	s := &Store{
		limits:   kv.DefaultLimits,
		now:      time.Now,
		revision: kv.FirstRevision,
		history:  history{versions: map[string][]version{}},
		leases:   map[kv.LeaseID]*lease{},
		streams:  map[*stream]bool{},
		standing: kv.Standing{Cluster: 1, Node: 1, Leader: 1, Term: 1},
		nodes:    []kv.NodeStatus{{ID: 1, Name: "fake", Connected: true}},
	}
	for _, opt := range opts {
		opt(s)
	}
	return s
}

var _ kv.Store = (*Store)(nil)

// Range implements kv.Store.
func (s *Store) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if err := s.limits.CheckRange(&req); err != nil {
		return kv.RangeResponse{}, err
	}
	if err := s.begin(ctx); err != nil {
		return kv.RangeResponse{}, err
	}
	defer s.end()
	if err := s.checkRevision(req.Revision); err != nil {
		return kv.RangeResponse{}, err
	}
	return s.read(&req, s.revision), nil
}

// Txn implements kv.Store.
func (s *Store) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if err := s.limits.CheckTxn(&req); err != nil {
		return kv.TxnResponse{}, err
	}
	if err := s.begin(ctx); err != nil {
		return kv.TxnResponse{}, err
	}
	defer s.end()
	if req.Puts() {
		if err := s.checkSpace(); err != nil {
			return kv.TxnResponse{}, err
		}
	}
	plan := s.decide(&req)
	if err := s.checkPlan(plan, new([]kv.Range)); err != nil {
		return kv.TxnResponse{}, err
	}
	run := execution{store: s, revision: s.revision}
	resp := run.txn(plan)
	run.commit()
	resp.Revision = s.revision
	return resp, nil
}

// Compact implements kv.Store.
func (s *Store) Compact(ctx context.Context, revision kv.Revision) (kv.Revision, error) {
	if err := s.begin(ctx); err != nil {
		return 0, err
	}
	defer s.end()
	switch {
	case revision <= s.compacted:
		return 0, kv.Because(kv.ErrCompacted, "already compacted up to revision %d",
			int64(s.compacted))
	case revision > s.revision:
		return 0, kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(revision), int64(s.revision))
	}
	s.compacted = revision
	s.history.compact(revision)
	return s.revision, nil
}

// BumpRevision implements kv.Store.
func (s *Store) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	if err := kv.CheckBump(rev); err != nil {
		return 0, err
	}
	if err := s.begin(ctx); err != nil {
		return 0, err
	}
	defer s.end()
	s.revision = max(s.revision, rev)
	return s.revision, nil
}

// Status implements kv.Store. The node is always ready.
func (s *Store) Status(context.Context) (kv.Status, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return kv.Status{
		Cluster:  1,
		Node:     1,
		Name:     "fake",
		Version:  "0.0.0-fake",
		Revision: s.revision,
		Ready:    true,
		Nodes:    slices.Clone(s.nodes),
		Alarms:   slices.Clone(s.alarms),
		Shards: []kv.ShardStatus{{
			ID: 1, Leader: 1, Revision: s.revision, Replicas: []kv.ReplicaStatus{{Node: 1}},
		}},
	}, nil
}

func (s *Store) checkRevision(asked kv.Revision) error {
	switch {
	case asked > s.revision:
		return kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(asked), int64(s.revision))
	case asked > 0 && asked < s.compacted:
		return kv.Because(kv.ErrCompacted, "revision %d has been compacted; "+
			"the oldest revision left is %d", int64(asked), int64(s.compacted))
	}
	return nil
}

// begin locks the store and removes expired leases. It returns an error if ctx has
// ended. Otherwise the caller has to call end.
func (s *Store) begin(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrTimeout, err)
	}
	s.mu.Lock()
	s.expire()
	return nil
}

func (s *Store) end() {
	s.setTimer()
	s.mu.Unlock()
}
