package replica

import (
	"math"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// receiver is a replica at which a snapshot has arrived. It now needs all that was written while
// the snapshot was sent, which may be far more than the log keeps for other followers.
type receiver struct {
	// index is that of the snapshot, at the time of its arrival, in the leader's term.
	index, term uint64
	at          wire.Instant
	// logBytesMax is the size of the log at which it is too slow to catch up. It is 0 once the
	// log is no longer kept for it.
	logBytesMax int64
}

// receiverSilenceMax is how long the log is kept for a receiver that does not answer.
const receiverSilenceMax = wire.Instant(time.Minute)

// arrived notes a snapshot that its receiver has all of.
func (s *Snapshots) arrived(to kv.ReplicaID, index uint64) {
	s.sent[to] = receiver{
		index: index, term: s.role.term, at: s.members.now,
		logBytesMax: 2*s.cfg.Log.Bytes() + s.followerBytesMax(),
	}
}

// followerBytesMax returns how much log is kept for any follower that responds.
func (s *Snapshots) followerBytesMax() int64 { return catchUpFactor * s.cfg.Bounds.LogKeepBytes }

// KeptBytes returns how much more log there is than any follower gets.
func (s *Snapshots) KeptBytes() int64 { return max(s.cfg.Log.Bytes()-s.followerBytesMax(), 0) }

// checkReceivers stops keeping the log for the receivers that have caught up, or never will.
func (s *Snapshots) checkReceivers() {
	for _, rep := range s.state.desc.Replicas {
		if !s.catchesUp(rep) {
			continue
		}
		r, match, bytes := s.sent[rep.ID], s.members.match(rep.ID), s.cfg.Log.Bytes()
		near := match >= s.state.applied.Index || match >= r.index && bytes < s.followerBytesMax()
		silent := s.members.now > max(r.at, s.leaderLease.acks[rep.ID])+receiverSilenceMax
		if near || silent || bytes > r.logBytesMax {
			s.sent[rep.ID] = receiver{index: r.index}
		}
	}
}

// catchesUp reports whether the log is kept for a replica because it got a snapshot.
func (s *Snapshots) catchesUp(rep placement.Replica) bool {
	r := s.sent[rep.ID]
	return r.logBytesMax > 0 && s.role.leader && r.term == s.role.term
}

// receiversMatch returns the index up to which all receivers of snapshots have the log, or will.
func (s *Snapshots) receiversMatch() uint64 {
	upTo := uint64(math.MaxUint64)
	for _, index := range s.sending {
		upTo = min(upTo, index)
	}
	for _, rep := range s.state.desc.Replicas {
		if s.catchesUp(rep) {
			upTo = min(upTo, max(s.members.match(rep.ID), s.sent[rep.ID].index))
		}
	}
	return upTo
}

// isCopying reports whether a replica gets a snapshot, or the log after it. Another leader would
// begin anew.
func (s *Snapshots) isCopying() bool {
	return len(s.sending) > 0 || slices.ContainsFunc(s.state.desc.Replicas, s.catchesUp)
}

// IsSending reports whether a snapshot is being sent, or waits for that.
func (s *Snapshots) IsSending() bool { return len(s.sending) > 0 }

// IsWanted reports whether a snapshot that is being sent is still of use.
func (s *Snapshots) IsWanted(h *wire.SnapshotHeader) bool {
	return s.role.leader && h.Msg.GetTerm() == s.role.term &&
		slices.ContainsFunc(s.state.desc.Replicas, func(rep placement.Replica) bool {
			return uint64(rep.ID) == h.Msg.GetTo()
		})
}
