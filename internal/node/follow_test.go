package node

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestReplayBarsDowngrade(t *testing.T) {
	t.Parallel()
	for f, w := range map[feature.Feature]mvcc.Write{
		feature.KeysChangedTwice: {Key: []byte("a"), Create: 3, Version: 1, Undoes: true},
		feature.LongKeys:         {Key: make([]byte, kv.ShortKeyBytes+1), Create: 3, Version: 1},
	} {
		c := newClusterOf(t, 1, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
		c.awaitAll()
		n := c.nodes[0]
		plain := []mvcc.Write{{Key: []byte("a"), Create: 2, Version: 1}}
		for _, req := range []wire.Follow{
			{Op: wire.FollowSet},
			{Op: wire.FollowPush},
			{
				Op: wire.FollowReplay, After: 1, Through: 2,
				Changes: replica.AppendChange(nil, 2, 0, plain),
			},
			{
				Op: wire.FollowReplay, After: 2, Through: 3,
				Changes: replica.AppendChange(nil, 3, 0, []mvcc.Write{w}),
			},
		} {
			req.Mode, req.Epoch = wire.ModeFollowing, 1
			if resp, err := n.Follow(t.Context(), req); err != nil || resp.Revision < req.Through {
				t.Fatalf("%v: operation %d: %+v, %v", f, req.Op, resp, err)
			}
			if barred := n.shards.Map().Format() >= f.Format(); barred != (req.Through == 3) {
				t.Errorf("%v: at %v, barred is %v", f, req.Through, barred)
			}
		}
	}
}
