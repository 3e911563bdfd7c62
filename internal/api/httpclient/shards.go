package httpclient

import (
	"context"
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/overview"
)

const shardsPath = "/v1/shards"

// Shards lists the shards of the cluster.
func (c *Client) Shards(ctx context.Context) ([]verdict.Shard, error) {
	var j overview.Shards
	err := c.exchange(ctx, http.MethodGet, shardsPath, nil, &j)
	for i := range j.Shards {
		if err == nil {
			j.Shards[i].ShardStatus, err = j.Shards[i].Decode()
		}
	}
	return j.Shards, err
}

// SplitShard implements kv.NodeAdmin.
func (c *Client) SplitShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	return c.changeBorder(ctx, shardsPath, at)
}

// MergeShard implements kv.NodeAdmin.
func (c *Client) MergeShard(ctx context.Context, at []byte) (kv.ShardChange, error) {
	return c.changeBorder(ctx, shardsPath+"/merge", at)
}

func (c *Client) changeBorder(ctx context.Context, path string, at []byte) (kv.ShardChange, error) {
	var j kvjson.ChangedBorder
	err := c.exchange(ctx, http.MethodPost, path, kvjson.NewShardStart(0, at), &j)
	return kv.ShardChange{Shard: j.ID, Unchanged: j.Unchanged}, err
}

// MoveShard implements kv.NodeAdmin.
func (c *Client) MoveShard(ctx context.Context, move kv.ShardMove) (kv.ShardChange, error) {
	var j kvjson.MovedShard
	path := shardsPath + "/" + strconv.FormatUint(uint64(move.Shard), 10)
	err := c.exchange(ctx, http.MethodPatch, path, kvjson.ShardMove{
		From: strconv.FormatUint(uint64(move.From), 10),
		To:   strconv.FormatUint(uint64(move.To), 10),
	}, &j)
	return kv.ShardChange{Shard: j.ID, Unchanged: j.Unchanged, Warning: j.Warning}, err
}
