package follow

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// lineage is what a Miruvor tells another about its part in a move. It is zero for an etcd, and
// for a Miruvor before 0.4.0.
type lineage struct {
	State kv.FollowState `json:"state"`
	// Source is the cluster that it follows, or from which it was promoted with Fence.
	Source kv.ClusterID `json:"source,omitempty"`
	Fence  fenceID      `json:"fence,omitempty"`
	// Last is the last revision that it had from there. RaisedTo is the one from which it went on,
	// if that promotion was forced.
	Last     kv.Revision `json:"last,omitempty"`
	RaisedTo kv.Revision `json:"raised_to,omitempty"`
	// Moves is record.Moves for the standbys of a tenant's cluster.
	Moves bool `json:"moves,omitempty"`
}

// lineageKey is read to ask for a lineage. A read passes proxies, reaches the caller's tenant, and
// does nothing to an etcd. The key is not stored, and no list or watch has it.
var lineageKey = kv.PointRange([]byte("\x00miruvor/lineage"))

func asksLineage(req *kv.RangeRequest) bool {
	return bytes.Equal(req.Start, lineageKey.Start) && bytes.Equal(req.End, lineageKey.End)
}

// tellLineage answers in every state, and without the source. The answer has no revision.
func (s *Store) tellLineage(ctx context.Context) (kv.RangeResponse, error) {
	r, err := s.read(ctx)
	if err != nil {
		return kv.RangeResponse{}, err
	}
	own := lineage{
		State: r.state(), Source: r.Cluster, Fence: r.Fence, Last: r.Last, Moves: s.moves(r),
	}
	if r.Loss != nil || r.Forced {
		own.RaisedTo = r.Last + ForcedBump
	}
	value, err := json.Marshal(own)
	pair := kv.KeyValue{Key: lineageKey.Start, Value: value}
	return kv.RangeResponse{KVs: []kv.KeyValue{pair}, Count: 1}, err
}

// askLineage asks by Source.Range or Source.Peek.
func askLineage(
	ctx context.Context, read func(context.Context, kv.RangeRequest) (kv.RangeResponse, error),
) (l lineage, _ error) {
	resp, err := read(ctx, kv.RangeRequest{Range: lineageKey})
	if err != nil || len(resp.KVs) == 0 || resp.KVs[0].ModRevision != 0 { // a client has put that
		return l, err
	}
	if err := json.Unmarshal(resp.KVs[0].Value, &l); err != nil {
		return l, fmt.Errorf("the source's state of following: %w", err)
	}
	return l, nil
}

func (l lineage) isFollower() bool {
	return l.State == kv.Copying || l.State == kv.Following || l.State == kv.Promoting
}

func (l lineage) follows(c kv.ClusterID) bool { return l.isFollower() && l.Source == c }
