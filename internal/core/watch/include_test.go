package watch

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A group has no events of a new watch's keys from before it included them, though it
// is ahead of the watch. So a watch from the past may join it only after it has caught
// up.
func TestIncludedKeysHaveNoPast(t *testing.T) {
	layout := placement.Layout{Shards: 1, Replicas: 1, Nodes: []kv.NodeID{1}}
	m, err := layout.Build()
	if err != nil {
		t.Fatal(err)
	}
	const last kv.Revision = 110
	now := wire.Instant(time.Hour)
	h := New(Config{Node: 1, Map: &m, Limits: kv.DefaultLimits, Bounds: DefaultBounds()})
	h.Open(1, kv.DefaultTenant)
	var told []kv.Revision
	// serve answers all requests, polls with three revisions at a time. The odd
	// revisions wrote b, the others a.
	serve := func(base kv.Revision) {
		for sends := h.Process(now).Sends; len(sends) > 0; {
			req := sends[0].Request
			sends = sends[1:]
			resp := wire.Response{ID: req.ID}
			switch {
			case req.Oracle != nil:
				resp.Oracle = &wire.OracleResponse{Base: base}
			case req.PollEvents.After == last:
				continue // the replica waits for more events
			default:
				resp.EventBatch = threeRevisions(req.PollEvents, last)
			}
			h.Receive(now, 1, &resp)
			eff := h.Process(now)
			sends = append(sends, eff.Sends...)
			for _, d := range eff.Deliveries {
				if d.Response.ID == 2 {
					told = append(told, revisionsOf(d.Response.Events)...)
				}
			}
		}
	}
	h.Add(now, 1, 1, kv.WatchRequest{Range: kv.PointRange([]byte("a"))})
	serve(101)
	h.Add(now, 1, 2, kv.WatchRequest{Range: kv.PointRange([]byte("b")), From: 106})
	serve(109)
	if want := []kv.Revision{107, 109}; !slices.Equal(told, want) {
		t.Errorf("the watch of b is told of %v, not of %v", told, want)
	}
}

// threeRevisions answers a poll with three revisions, up to last.
func threeRevisions(req *wire.PollEvents, last kv.Revision) *wire.EventBatch {
	batch := &wire.EventBatch{UpTo: min(req.After+3, last)}
	for rev := req.After + 1; rev <= batch.UpTo; rev++ {
		var e wire.ShardEvent
		e.KV = kv.KeyValue{Key: fmt.Appendf(nil, "%c", 'a'+rev%2), ModRevision: rev}
		if req.Keys.Contains(e.KV.Key) {
			batch.Events = append(batch.Events, e)
		}
	}
	return batch
}

func revisionsOf(events []kv.Event) (list []kv.Revision) {
	for _, e := range events {
		list = append(list, e.KV.ModRevision)
	}
	return list
}
