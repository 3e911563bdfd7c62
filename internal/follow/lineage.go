package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// lineage is what a Miruvor tells another about its part in a move. It is zero for an etcd.
type lineage struct {
	descent
	State kv.FollowState `json:"state"`
	// History is zero for a tenant, and for the previous release.
	History kv.History `json:"history,omitzero"`
	// Source is the cluster that it follows, or from which it was promoted with Fence.
	Source kv.ClusterID `json:"source,omitempty"`
	Fence  fenceID      `json:"fence,omitempty"`
	Forced bool         `json:"forced,omitempty"`
	// Forsook is the history that the last forced promotion has left.
	Forsook kv.HistoryID `json:"forsook,omitempty"`
	// SourceGone means that the operator has said that Source will not return.
	SourceGone bool `json:"source_gone,omitempty"`
	// Cluster is its own ID, and one of IDs. For these and the next two, see record.
	Cluster   kv.ClusterID   `json:"cluster,omitempty"`
	IDs       []kv.ClusterID `json:"ids,omitempty"`
	InDoubt   bool           `json:"in_doubt,omitempty"`
	Confirmed bool           `json:"confirmed,omitempty"`
	// RestoredAt is that of Layout.
	RestoredAt kv.Revision `json:"restored_at,omitempty"`
	// Moves is record.Moves for the standbys of a tenant's cluster.
	Moves bool `json:"moves,omitempty"`
}

// lineageKey is read to ask for a lineage. A read passes proxies, reaches the caller's tenant, and
// does nothing to an etcd. The key is not stored, and no list or watch has it.
var lineageKey = kv.PointRange([]byte("\x00miruvor/lineage"))

func asksLineage(req *kv.RangeRequest) bool {
	return bytes.Equal(req.Start, lineageKey.Start) && bytes.Equal(req.End, lineageKey.End)
}

func (s *Store) lineage(r *record) lineage {
	return lineage{
		descent: r.descent, State: r.state(), Source: r.Cluster, Fence: r.Fence,
		Forced: r.Loss != nil || r.Forced, Cluster: s.Standing().Cluster, IDs: s.ownIDs(r),
		InDoubt: r.InDoubt, RestoredAt: s.layout().RestoredAt, Moves: s.moves(r),
		SourceGone: r.Left == kv.SourceGone, Confirmed: r.Confirmed, History: s.ownHistory(r),
		Forsook: r.History.Parent,
	}
}

// tellLineage answers in every state, and without the source. The answer has no revision.
func (s *Store) tellLineage(ctx context.Context) (kv.RangeResponse, error) {
	r, err := s.read(ctx)
	if err != nil {
		return kv.RangeResponse{}, err
	}
	value, err := json.Marshal(s.lineage(r))
	pair := kv.KeyValue{Key: lineageKey.Start, Value: value}
	return kv.RangeResponse{KVs: []kv.KeyValue{pair}, Count: 1}, err
}

// askLineage asks by Source.Range or Source.Peek.
func askLineage(
	ctx context.Context, read func(context.Context, kv.RangeRequest) (kv.RangeResponse, error),
) (lineage, error) {
	return parseLineage(read(ctx, kv.RangeRequest{Range: lineageKey}))
}

// parseLineage takes the result of a read of lineageKey.
func parseLineage(resp kv.RangeResponse, err error) (l lineage, _ error) {
	if err != nil || len(resp.KVs) == 0 || resp.KVs[0].ModRevision != 0 { // a client has put that
		return l, err
	}
	if err := json.Unmarshal(resp.KVs[0].Value, &l); err != nil {
		return l, fmt.Errorf("the source's state of following: %w", err)
	}
	return l, nil
}

func (l *lineage) isFollower() bool {
	return l.State == kv.Copying || l.State == kv.Following || l.State == kv.Promoting
}

func (l *lineage) follows(c kv.ClusterID) bool { return l.isFollower() && l.Source == c }
