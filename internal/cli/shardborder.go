package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvjson"
)

// borderChange is a command that makes a border between shards, or removes one. Asking again
// for the same change does no harm.
type borderChange struct {
	userCommand
	change func(*httpclient.Client, context.Context, []byte) (kv.ShardID, error)
	// result is a format for the shard that has the key afterwards, and the key.
	result string
	wait   bool
}

func newShardSplit() *cobra.Command {
	b := &borderChange{change: (*httpclient.Client).SplitShard, result: "shard %d begins at %s"}
	return b.command(&cobra.Command{
		Use:   "split KEY",
		Short: "Have a shard begin at a key",
		Long: `Have a shard begin at KEY: it takes over that key and all that follow it in the shard
where they are now. Clients and watches go on meanwhile. To undo it, merge. After the first
split, revisions still grow with each write, but may have gaps.`,
		Example: "  miruvor shard split /registry/events/ --wait",
	})
}

func newShardMerge() *cobra.Command {
	b := &borderChange{
		change: (*httpclient.Client).MergeShard,
		result: "shard %d now has the keys on both sides of %s",
	}
	return b.command(&cobra.Command{
		Use:   "merge KEY",
		Short: "Merge the shard that begins at a key into the one before it",
		Long: `Merge the shard that begins at KEY into the one before it. Clients and watches go on
meanwhile. If no shard begins at KEY, nothing changes. A merge waits while a node with a copy of
the first shard is down. It can't be called off, and goes on if the command times out.`,
		Example: "  miruvor shard merge /registry/events/ --wait",
	})
}

func (b *borderChange) command(cmd *cobra.Command) *cobra.Command {
	cmd.RunE = b.run
	cmd = b.addTo(cmd, 1)
	cmd.Flags().BoolVar(&b.wait, "wait", false,
		"wait however long it takes, also for other\nsplits and merges")
	return cmd
}

func (b *borderChange) run(cmd *cobra.Command, args []string) error {
	if args[0] == "" {
		return usagef("KEY is empty")
	}
	key := []byte(args[0])
	change := func(ctx context.Context, client *httpclient.Client) (kvjson.ShardStart, error) {
		if b.wait {
			id, err := b.awaitChange(cmd, key)
			return kvjson.NewShardStart(id, key), err
		}
		id, err := b.change(client, ctx, key)
		if errors.Is(err, kv.ErrTimeout) {
			err = fmt.Errorf("%w. To wait for it, run this again with --wait", err)
		}
		return kvjson.NewShardStart(id, key), err
	}
	return show(&b.userCommand, cmd, change, func(s kvjson.ShardStart) []string {
		return []string{fmt.Sprintf(b.result, uint32(s.ID), quoted(args[0]))}
	})
}

// awaitChange asks for the change until it is made, or refused for good.
func (b *borderChange) awaitChange(cmd *cobra.Command, key []byte) (id kv.ShardID, err error) {
	var refusal error
	err = b.await(cmd, b.endpoints, "waits for the "+cmd.Name(),
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			switch id, refusal = b.change(client, ctx, key); {
			case errors.Is(refusal, kv.ErrUncertain), errors.Is(refusal, httpclient.ErrUnreachable):
				return false, "", refusal
			case errors.Is(refusal, kv.ErrConflict), errors.Is(refusal, kv.ErrNoLeader),
				errors.Is(refusal, kv.ErrTimeout):
				return false, strings.TrimSuffix(refusal.Error(), "; try again later"), nil
			}
			return true, "", nil
		})
	return id, cmp.Or(err, refusal)
}
