package node

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// ListVersions returns a page from the shard that has the first of the keys, wherever it is. It
// returns the errors of Range.
func (s *store) ListVersions(
	ctx context.Context, req wire.ListVersions,
) (*wire.VersionPage, error) {
	r, err := s.do(ctx, req.Keys.Start, worker.Request{Versions: &req})
	if err != nil {
		return nil, err
	}
	if known := s.system(); known != nil { // an idle shard gets the floor later
		r.Versions.Compacted = max(r.Versions.Compacted, known.Compacted)
	}
	return r.Versions, nil
}

// LastAssigned returns the cluster's revision if this node assigns revisions and knows the time,
// else 0, and when that was so. It sends no message.
func (n *Node) LastAssigned(ctx context.Context) (last kv.Revision, at time.Time) {
	if threads := n.threads.get(); len(threads) > 0 {
		t := threads[worker.Slot{Count: len(threads)}.Of(n.shards.Map().Oracle())]
		t.call(ctx, func(_ wire.Instant, w *worker.Worker) {
			if now, trust := n.Time(); trust.MayRecord() {
				last, at = w.LastAssigned(), now
			}
		})
	}
	return last, at
}

// EachLedTenant implements timeline.Node. visit runs on the workers, and must not block.
func (n *Node) EachLedTenant(ctx context.Context, visit func(kv.ShardID, kv.Revision, time.Time)) {
	if len(n.shards.Map().Tenants) == 0 {
		return
	}
	for _, t := range n.threads.get() {
		t.call(ctx, func(_ wire.Instant, w *worker.Worker) {
			at, trust := n.Time()
			if !trust.MayRecord() {
				return
			}
			w.EachLedTenant(func(tenant kv.ShardID, last kv.Revision) { visit(tenant, last, at) })
		})
	}
}

const timesTopic = "times"

// OnTimesRequest implements timeline.Node.
func (n *Node) OnTimesRequest(handle func(kv.ShardID)) {
	n.Answer(timesTopic, func(query []byte) []byte {
		tenant, _ := binary.Uvarint(query)
		handle(kv.ShardID(tenant))
		return query
	})
}

// RequestTimes asks the tenant's leader to save the times of its revisions now.
func (t *Tenant) RequestTimes(ctx context.Context) {
	t.node.AskAll(ctx, timesTopic, binary.AppendUvarint(nil, uint64(t.tenant)))
}
