package node

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A shard that follows may be from before a promotion which the system shard has on other nodes.
// It would take writes at its old revision as soon as it heard of that.
func TestFollowingShardIsRecoveredWithSystemShard(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testFollowingShardIsRecoveredWithSystemShard)
}

func testFollowingShardIsRecoveredWithSystemShard(t *testing.T) {
	c := newTestCluster(t, 2, 1, DurabilityOS)
	c.awaitAll()
	following := wire.ModeState{Mode: wire.ModeFollowing, Epoch: 1}
	for _, op := range []wire.FollowOp{wire.FollowSet, wire.FollowPush} {
		_, err := c.nodes[0].Follow(t.Context(), wire.Follow{Op: op, ModeState: following})
		if err != nil {
			t.Fatal(err)
		}
	}
	c.awaitApplied()
	c.stop(0)
	c.stop(1)
	dir, alone := c.configs[0].Dir, repair.Loss{Nodes: []string{"n2"}, Shards: []kv.ShardID{1}}
	if _, err := repair.RecoverShards(dir, alone); !errors.Is(err, kv.ErrInvalid) {
		t.Fatalf("without the system shard: %v", err)
	}
	if _, err := repair.RecoverShards(dir, lossOfSecond); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.awaitReady(0)
	push := wire.Follow{Op: wire.FollowPush, ModeState: following}
	if got, err := c.nodes[0].Follow(t.Context(), push); got.Revision != kv.FirstRevision {
		t.Errorf("with the system shard it is at %v: %v", got.Revision, err)
	}
}
