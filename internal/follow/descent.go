package follow

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// descent orders primaries. Revisions can't: restores raise them, and tenants have their own.
// It outlasts a fence and a recovery. A backup does not have it.
type descent struct {
	// Term is the one in which the cluster is a primary, or will be. It exceeds its source's.
	Term uint64 `json:"term,omitempty"`
	// From has the clusters through which its keys have come, each with its last term.
	From map[kv.ClusterID]uint64 `json:"from,omitempty"`
	// PromotedAt is only shown to the operator.
	PromotedAt time.Time `json:"promoted_at,omitzero"`
}

// learnDescent finds the descent and the history that the session will claim. A tied tenant needs
// neither.
func (s *session) learnDescent(ctx context.Context, head Head) error {
	r := s.link.record
	if r.Tied {
		return nil
	}
	theirs, err := askLineage(ctx, s.link.Range)
	s.history = theirs.History
	s.descent = descent{Term: max(r.Term, theirs.Term+1), From: map[kv.ClusterID]uint64{}}
	maps.Copy(s.descent.From, theirs.From)
	s.descent.From[head.Cluster] = theirs.Term
	return err
}

// hasCopied reports whether l's keys come from a cluster with one of the IDs, in a term or later.
func (l *lineage) hasCopied(ids []kv.ClusterID, term uint64) bool {
	return slices.ContainsFunc(ids, func(id kv.ClusterID) bool {
		last, ok := l.From[id]
		return ok && last >= term
	})
}

// comesAfter reports whether l has copied another cluster in that one's present term.
func (l *lineage) comesAfter(other *lineage) bool {
	term := l.Term
	if other.Term == 0 && !l.hasCopied(l.IDs, 0) {
		term = 0 // if 0.3.0 has promoted the other one from l, that may have been in any term
	}
	return l.hasCopied(other.IDs, other.Term) && !other.hasCopied(l.IDs, term)
}

// hasPassedOn reports whether l has taken over from a cluster, and a third one from l.
func (l *lineage) hasPassedOn(from *lineage) bool {
	followsThird := l.isFollower() && !slices.Contains(from.IDs, l.Source) &&
		l.hasCopied(l.IDs, from.Term+1)
	return l.comesAfter(from) && (followsThird || l.State == kv.Fenced && !l.InDoubt)
}

// describe tells an operator what a cluster does, and where its keys are from.
func (l *lineage) describe() string {
	does, origin := "takes writes", "was never promoted"
	switch {
	case l.InDoubt:
		does = "has fenced itself"
	case l.State != kv.Primary:
		return "has taken over, and a third one from it: put that one into --follow"
	}
	switch {
	case !l.PromotedAt.IsZero():
		origin = "was promoted at " + l.PromotedAt.UTC().Format(time.RFC3339)
	case len(l.From) > 0:
		origin = "was promoted"
	case l.RestoredAt > 0:
		origin = fmt.Sprintf("was restored from a backup, at revision %d", int64(l.RestoredAt))
	}
	return does + ", and " + origin
}
