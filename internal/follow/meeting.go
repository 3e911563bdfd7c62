package follow

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// meeting is all that a primary knows when it has asked the cluster that it is told to follow.
type meeting struct {
	record     *record
	own, other lineage
	// failure is set unless the other one serves. It may have told its lineage nevertheless.
	failure error
	// isFenced holds for an etcd too.
	isFenced bool
	// isAsked means that the endpoints are new: this cluster has not served with them.
	isAsked bool
	// serves means that this node is past its start.
	serves         bool
	isJustRestored bool
}

// decision is what a primary does after a meeting.
type decision int

const (
	decideServe decision = iota
	// decideReport serves, and says that there are two primaries.
	decideReport
	// decideFence takes no writes, and keeps the keys until the operator chooses.
	decideFence
	decideFollow
	decideWait
	decideRefuse
)

// decide is pure. Only proof makes a cluster give up its keys, or stop once it serves.
func (m *meeting) decide() decision {
	other := &m.other
	switch {
	case m.isSucceeded():
		return decideFollow
	case other.hasPassedOn(&m.own):
		return m.fenceIfStarting()
	case m.failure != nil:
		if m.isAsked && (!m.isJustRestored || errors.Is(m.failure, ErrDenied)) {
			return decideWait
		}
		return decideServe
	case other.InDoubt:
		return decideReport
	case other.isFollower(), m.isFenced:
		return decideServe
	case m.isAsked:
		return decideRefuse
	case other.State != kv.Primary, m.record.Left == kv.SourceWritable: // see observe
		return decideServe
	case m.own.comesAfter(other), len(other.From) == 0 && other.RestoredAt == 0:
		return decideReport // it can't have later keys of this cluster
	}
	return m.fenceIfStarting()
}

// isSucceeded reports whether the other cluster is known to have taken over. If its fence was
// disarmed here, or it was told that its source is gone, the operator has to ask anew.
func (m *meeting) isSucceeded() bool {
	if m.other.State != kv.Primary || m.other.Fence == 0 ||
		!m.isAsked && (m.hasGoneBack() || m.other.SourceGone) {
		return false
	}
	return m.other.comesAfter(&m.own) || m.isRecoveredSource() && !m.own.comesAfter(&m.other)
}

// isRecoveredSource reports whether this cluster was recovered from the history that the other one
// has left by force. A restored cluster never counts: it may be a drill with settings left in.
func (m *meeting) isRecoveredSource() bool {
	own := m.own.History
	return m.isAsked && m.other.Forced && own.Parent != 0 && own.LeftAt == 0 &&
		own.Parent == m.other.Forsook
}

func (m *meeting) hasGoneBack() bool {
	return slices.Contains(m.record.Lifted, m.other.Fence) ||
		m.record.LiftedUnknown && m.other.Term == 0
}

func (m *meeting) fenceIfStarting() decision {
	r := m.record
	if m.serves || r.Rival == m.other.Cluster || m.hasGoneBack() || r.Left == kv.SourceGone {
		return decideReport
	}
	return decideFence
}

var errTwoPrimaries = errors.New("there may be two primaries")

const (
	adviceToChoose = "Each may have writes that the other lacks, so see which one clients have " +
		"used. To make either the standby, move its data directories aside, and start it with " +
		"--follow. If both are to serve, remove --follow"
	adviceToDisarm = "To take writes here, run miruvor alarm disarm"
	clusterInDoubt = "it has fenced itself, since the cluster at --follow may have taken over. " +
		adviceToChoose + ". " + adviceToDisarm
)

// twoPrimaries returns the problem for the status.
func (m *meeting) twoPrimaries() error {
	advice := adviceToChoose
	if m.own.InDoubt {
		advice += ". " + adviceToDisarm
	}
	return fmt.Errorf("%w. This cluster %s. The one at --follow %s. %s", errTwoPrimaries,
		m.own.describe(), m.other.describe(), advice)
}
