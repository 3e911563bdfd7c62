package httpclient

import (
	"context"
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvjson"
	"github.com/miruvor/miruvor/internal/overview"
)

const shardsPath = "/v1/shards"

// Shards lists the shards of the cluster.
func (c *Client) Shards(ctx context.Context) ([]overview.Shard, error) {
	var j overview.Shards
	err := c.exchange(ctx, http.MethodGet, shardsPath, nil, &j)
	for i := range j.Shards {
		if err == nil {
			j.Shards[i].ShardStatus, err = j.Shards[i].Decode()
		}
	}
	return j.Shards, err
}

// Split is SplitShard with the whole answer.
func (c *Client) Split(ctx context.Context, at []byte) (j kvjson.ChangedBorder, err error) {
	err = c.exchange(ctx, http.MethodPost, shardsPath, kvjson.NewShardStart(0, at), &j)
	return j, err
}

// Merge is MergeShard with the whole answer.
func (c *Client) Merge(ctx context.Context, at []byte) (j kvjson.ChangedBorder, err error) {
	err = c.exchange(ctx, http.MethodPost, shardsPath+"/merge", kvjson.NewShardStart(0, at), &j)
	return j, err
}

// Move is MoveShard with the whole answer.
func (c *Client) Move(ctx context.Context, move kv.ShardMove) (j kvjson.MovedShard, err error) {
	path := shardsPath + "/" + strconv.FormatUint(uint64(move.Shard), 10)
	err = c.exchange(ctx, http.MethodPatch, path, kvjson.ShardMove{
		From: strconv.FormatUint(uint64(move.From), 10),
		To:   strconv.FormatUint(uint64(move.To), 10),
	}, &j)
	return j, err
}

// SplitShard implements kv.NodeAdmin.
func (c *Client) SplitShard(ctx context.Context, at []byte) (kv.ShardID, error) {
	j, err := c.Split(ctx, at)
	return j.ID, err
}

// MergeShard implements kv.NodeAdmin.
func (c *Client) MergeShard(ctx context.Context, at []byte) (kv.ShardID, error) {
	j, err := c.Merge(ctx, at)
	return j.ID, err
}

// MoveShard implements kv.NodeAdmin.
func (c *Client) MoveShard(ctx context.Context, move kv.ShardMove) (warning string, err error) {
	j, err := c.Move(ctx, move)
	return j.Warning, err
}
