package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/httpclient"
	"github.com/miruvor/miruvor/internal/kvjson"
	"github.com/miruvor/miruvor/internal/overview"
)

func newShard() *cobra.Command {
	return withSubcommands(&cobra.Command{
		Use:   "shard",
		Short: "List the shards of a cluster, split, merge and move them",
		Long: `Keys are spread over shards, each with a leader of its own. A new cluster has one.
More of them can use more processors and machines.`,
		Example: `  miruvor shard list
  miruvor shard split /registry/events/
  miruvor shard merge /registry/events/
  miruvor shard move 3 --from n1 --to n4 --wait`,
	}, newShardList(), newShardSplit(), newShardMerge(), newShardMove())
}

func newShardList() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the shards, their keys and where they are",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(c, cmd, listShards, shardLines)
		},
	}, 0)
}

func listShards(ctx context.Context, client *httpclient.Client) (overview.Shards, error) {
	shards, err := client.Shards(ctx)
	return overview.Shards{Shards: shards}, err
}

// shardLines returns a table of shards.
func shardLines(j overview.Shards) []string {
	var text strings.Builder
	listed := make([]*overview.Shard, len(j.Shards))
	for i := range j.Shards {
		listed[i] = &j.Shards[i]
	}
	_ = printShardTable(&text, listed) // a strings.Builder takes everything
	return strings.Split(strings.TrimSpace(text.String()), "\n")
}

func newShardSplit() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "split KEY",
		Short: "Have a shard begin at a key",
		Long: `Have a shard begin at KEY: it takes over that key and all that follow it in the shard
where they are now. Clients and watches go on meanwhile. To undo it, merge. After the first
split, revisions still grow with each write, but may have gaps.`,
		Example: "  miruvor shard split /registry/events/",
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				return usagef("KEY is empty")
			}
			key := []byte(args[0])
			split := func(
				ctx context.Context, client *httpclient.Client,
			) (kvjson.ShardStart, error) {
				id, err := client.SplitShard(ctx, key)
				return kvjson.NewShardStart(id, key), err
			}
			return show(c, cmd, split, func(s kvjson.ShardStart) []string {
				return []string{fmt.Sprintf("shard %d begins at %s", uint32(s.ID), quoted(args[0]))}
			})
		},
	}, 1)
}

func newShardMerge() *cobra.Command {
	c := &userCommand{}
	return c.addTo(&cobra.Command{
		Use:   "merge KEY",
		Short: "Merge the shard that begins at a key into the one before it",
		Long: `Merge the shard that begins at KEY into the one before it. Clients and watches go on
meanwhile. It begins once all copies of both shards are well, and waits for a node that is down.`,
		Example: "  miruvor shard merge /registry/events/",
		RunE: func(cmd *cobra.Command, args []string) error {
			if args[0] == "" {
				return usagef("KEY is empty")
			}
			key := []byte(args[0])
			merge := func(
				ctx context.Context, client *httpclient.Client,
			) (kvjson.ShardStart, error) {
				id, err := client.MergeShard(ctx, key)
				return kvjson.NewShardStart(id, key), err
			}
			return show(c, cmd, merge, func(s kvjson.ShardStart) []string {
				return []string{fmt.Sprintf("shard %d now has the keys on both sides of %s",
					uint32(s.ID), quoted(args[0]))}
			})
		},
	}, 1)
}
