package ctl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

func newShard() *cobra.Command {
	return term.WithSubcommands(&cobra.Command{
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

// borderRunesMax is how much of a border the list shows. A merge needs it whole, but a key
// may have 64 KiB: JSON has longer ones.
const borderRunesMax = 256

func newShardList() *cobra.Command {
	var all bool
	c, bounds := &userCommand{}, &term.BoundsFormat{RunesMax: borderRunesMax}
	cmd := c.addTo(&cobra.Command{
		Use:   "list",
		Short: "List the shards, their keys and where they are",
		Long: `List the shards, their keys and where they are. SIZE is that of the leader's replica
in its data files: compressed, with history, and without the latest writes, which
are in memory and in the log. miruvor du counts those too.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(c, cmd, listShards, func(j overview.Shards) []string {
				tenants := len((&verdict.Summary{Shards: j.Shards}).TenantShards())
				if all || tenants <= shardsListedMax {
					return shardLines(*bounds, j)
				}
				j.Shards = j.Shards[:len(j.Shards)-tenants]
				return append(shardLines(*bounds, j),
					fmt.Sprintf("and the shards of %d tenants; --all lists them", tenants))
			})
		},
	}, 0)
	bounds.AddTo(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "list the shards of tenants even if they are many")
	return cmd
}

func listShards(ctx context.Context, client *httpclient.Client) (overview.Shards, error) {
	shards, err := client.Shards(ctx)
	return overview.Shards{Shards: shards}, err
}

// shardLines returns a table of shards.
func shardLines(f term.BoundsFormat, j overview.Shards) []string {
	var text strings.Builder
	listed := make([]*verdict.Shard, len(j.Shards))
	for i := range j.Shards {
		listed[i] = &j.Shards[i]
	}
	_ = printShardTable(&text, listed, f, true) // a strings.Builder takes everything
	if (&verdict.Summary{Shards: j.Shards}).IsOfTenant() {
		return strings.Split(strings.TrimSpace(text.String()), "\n")
	}
	isSystem := func(s verdict.Shard) bool { return s.ID == kv.SystemShard }
	if !slices.ContainsFunc(j.Shards, isSystem) {
		text.WriteString("! no node that answers has shard 0, the system shard\n")
	}
	for _, gap := range verdict.Gaps(j.Shards) {
		from, to := f.Of(gap)
		fmt.Fprintf(&text, "! no node that answers has the keys from %s to %s: their shard is "+
			"new, or its nodes are down\n", from, to)
	}
	if old := verdict.MayBeOld(j.Shards); old != "" {
		text.WriteString("! " + old + "\n")
	}
	return strings.Split(strings.TrimSpace(text.String()), "\n")
}
