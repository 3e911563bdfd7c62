// Package readplan decides which replica serves a range request, and how that replica proves
// that its data is fresh enough.
//
// For makes the decision, and has no state. The node that has the client's call uses it to route
// the request, and assumes that its own replica is a healthy follower. The replica that receives
// the request calls it again with its real state. If a follower then gets Leader, it redirects
// the request. Plans are never sent, so nodes of different releases need not agree on them.
//
// All plans but Local are linearizable. docs/decisions/0030 has the reasons for the choices.
package readplan

import "github.com/miruvor/miruvor/internal/kv"

// Plan is a way to serve a read.
type Plan uint8

const (
	// Leader reads on the shard's leader, at a revision taken after the request arrived. Then
	// the leader checks its lease or, if it has none, asks a quorum whether it still leads.
	Leader Plan = iota
	// ReadIndex reads on a follower, once that has applied the commit index that the leader had
	// after the request arrived (Ongaro's dissertation, 6.4).
	ReadIndex
	// Closed reads on a follower, at a revision from the oracle, once the follower has closed
	// that revision: it has all writes up to there.
	Closed
	// Local reads on any replica, at its closed revision. The result may be stale.
	Local
	// OracleOnly reads no keys. The answer is the oracle's revision, so no other shard must be up.
	OracleOnly
)

// OnFollower reports whether the plan is for a linearizable read on a follower.
func (p Plan) OnFollower() bool { return p == ReadIndex || p == Closed }

// State is what a plan depends on, beside the request.
type State struct {
	// Oracle is true if the read comes with a revision from the oracle. SelfSequenced is true if
	// the only shard assigns revisions itself. A replica sees both if it has not applied the first
	// split yet, and neither if the sender has an older shard map or release.
	Oracle, SelfSequenced bool
	// LongValues is true if even the answer for one key may be long.
	LongValues bool

	// The other fields describe the local replica. All are false for a healthy follower.

	// Leads is true on the leader.
	Leads bool
	// Unavailable is true while it joins, installs a snapshot, or has too many reads.
	Unavailable bool
	// Counting is true until it has counted its keys after a start.
	Counting bool
	// Unclosed is true if it has not closed the read's revision yet.
	Unclosed bool
	// Lagging is true if it does not hear its leader, or has lately timed out on such a read.
	Lagging bool
}

// For returns the plan for a request.
func For(req *kv.RangeRequest, s State) Plan {
	counts := (req.WantCount || req.CountOnly) && !req.IsPoint()
	switch {
	case req.Serializable:
		return Local
	case s.Oracle && req.Empty() && req.Revision == 0:
		return OracleOnly
	case req.Hold: // all pages must go to the replica that has the hold
		return Leader
	case s.Leads, s.Unavailable, s.Counting && counts:
		return Leader
	case s.Oracle && !s.Unclosed:
		return Closed
	// From here on a follower needs a round trip to the leader. That pays only if it saves the
	// transfer of a long answer.
	case s.Lagging, !ManyKeys(req) && !s.LongValues:
		return Leader
	case s.SelfSequenced:
		return ReadIndex
	case s.Oracle:
		return Closed
	}
	return Leader
}

// ManyKeys reports whether the answer to a request may have more than one key.
func ManyKeys(req *kv.RangeRequest) bool {
	return !req.IsPoint() && !req.CountOnly && req.Limit != 1
}
