package ctl

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/overview"
)

// borderChange is a command that makes a border between shards, or removes one. Asking again
// for a split does no harm; for a merge, see mergeWatch.
type borderChange struct {
	userCommand
	change func(*httpclient.Client, context.Context, []byte) (kv.ShardChange, error)
	// describe says what the change has done.
	describe func(*borderChange, borderResult) string
	// merges is set for the command that removes a border.
	merges bool
	wait   bool
	syntax term.KeySyntax
	key    []byte
	// before is the cluster before the change, empty if nobody has told.
	before overview.View
}

func newShardSplit() *cobra.Command {
	b := &borderChange{change: (*httpclient.Client).SplitShard, describe: describeSplit}
	return b.command(&cobra.Command{
		Use:   "split KEY",
		Short: "Split a shard at a key",
		Long: `Split the shard that has KEY. The new shard gets KEY and all keys after it.
Clients and watches are not interrupted. To undo it, merge. After the first
split, revisions still grow with each write, but may have gaps.

If the shard that begins at KEY waits to be merged, that merge is cancelled.`,
		Example: "  miruvor shard split /registry/events/ --wait",
	})
}

func newShardMerge() *cobra.Command {
	b := &borderChange{
		change: (*httpclient.Client).MergeShard, describe: describeMerge, merges: true,
	}
	return b.command(&cobra.Command{
		Use:   "merge KEY",
		Short: "Merge the shard that begins at a key into the one before it",
		Long: `Merge the shard that begins at KEY into the one before it. Clients and watches go on
meanwhile. If no shard begins at KEY, nothing changes. A merge waits while a replica of
the first shard is down. It goes on if the command times out. To cancel it, split at KEY.`,
		Example: "  miruvor shard merge /registry/events/ --wait",
	})
}

func (b *borderChange) command(cmd *cobra.Command) *cobra.Command {
	cmd.RunE = b.run
	cmd = b.addTo(cmd, 1)
	b.syntax.AddTo(cmd)
	cmd.Flags().BoolVar(&b.wait, "wait", false,
		"wait however long it takes, also for other\nsplits and merges")
	return cmd
}

func (b *borderChange) run(cmd *cobra.Command, args []string) (err error) {
	if b.key, err = b.syntax.One(args[0]); err != nil {
		return err
	}
	err = b.do(cmd, func(ctx context.Context, client *httpclient.Client) (err error) {
		b.before, err = client.Cluster(ctx)
		return err
	})
	if err != nil && !b.wait {
		return err
	}
	change := func(ctx context.Context, client *httpclient.Client) (borderResult, error) {
		if b.wait {
			r, err := b.awaitChange(cmd)
			return b.result(r), err
		}
		r, err := b.change(client, ctx, b.key)
		return b.result(r), b.advise(err)
	}
	return show(&b.userCommand, cmd, change, func(r borderResult) []string {
		return []string{b.describe(b, r)}
	})
}

// borderResult is the output of a borderChange.
type borderResult struct {
	kvjson.ShardStart
	Unchanged bool `json:"unchanged,omitempty"`
}

func (b *borderChange) result(r kv.ShardChange) borderResult {
	s := b.before.Locate(b.key)
	wasDone := s != nil && s.ID == r.Shard && beginsAt(s, b.key) != b.merges &&
		(b.merges || s.MergesInto == 0)
	return borderResult{kvjson.NewShardStart(r.Shard, b.key), isUnchanged(r, wasDone)}
}

// isUnchanged reports whether a split, merge or move has had nothing to do. The node's answer
// decides. If that is unsure, wasDone does: whether the view before the command had the result.
func isUnchanged(r kv.ShardChange, wasDone bool) bool {
	if r.Unsure {
		return wasDone
	}
	return r.Unchanged
}

// advise adds what to do to the error of a change that has not ended in time.
func (b *borderChange) advise(err error) error {
	const advice = "To wait for it, run this again with --wait"
	absent := b.before.Absent(0, b.before.Around(b.key)...)
	switch lost := b.before.MajorityAbsent(b.needed()...); {
	case errors.Is(err, kv.ErrUncertain) && lost != "":
		return kv.Because(kv.ErrUncertain, "outcome unknown, the change may still happen: %s. %s "+
			"Then run this again with --wait", lost, verdict.AdviceNoMajority)
	case errors.Is(err, kv.ErrUncertain) && absent != "":
		return fmt.Errorf("%w; %s. %s", err, absent, advice)
	case mayGoOn(err):
		return fmt.Errorf("%w. %s", err, advice)
	}
	return err
}

// needed returns the shards that take part in the change: the system shard, and those at the key.
func (b *borderChange) needed() []verdict.Shard {
	system := slices.DeleteFunc(slices.Clone(b.before.Shards), func(s verdict.Shard) bool {
		return s.ID != kv.SystemShard
	})
	return append(system, b.before.Around(b.key)...)
}

// beginsAt reports whether there is a shard, and it begins at a key.
func beginsAt(s *verdict.Shard, key []byte) bool {
	return s != nil && bytes.Equal(s.Keys().Start, key)
}

func describeSplit(b *borderChange, r borderResult) string {
	text := fmt.Sprintf("shard %d begins at %s", uint32(r.ID), b.syntax.Mention(b.key))
	switch s := b.before.Locate(b.key); {
	case r.Unchanged:
		return text + " already, so nothing was split"
	case !beginsAt(s, b.key):
	case s.ID != r.ID:
		return text + fmt.Sprintf(": shard %d was merged first, so its keys were split off anew",
			uint32(s.ID))
	case s.MergesInto != 0:
		return text + ": its merge is called off"
	}
	return text
}

func describeMerge(b *borderChange, r borderResult) string {
	id, key, s := uint32(r.ID), b.syntax.Mention(b.key), b.before.Locate(b.key)
	switch {
	case !r.Unchanged, beginsAt(s, b.key) && s.MergesInto != 0: // it has waited for that merge
		return fmt.Sprintf("shard %d now has the keys on both sides of %s", id, key)
	case s == nil || s.ID != r.ID || beginsAt(s, b.key):
		return fmt.Sprintf("shard %d has the keys on both sides of %s already, so nothing was "+
			"merged", id, key)
	}
	var borders []string
	for _, border := range [][]byte{s.Keys().Start, s.Keys().End} {
		if len(border) > 0 {
			borders = append(borders, b.syntax.Mention(border))
		}
	}
	where := [...]string{
		"is the only shard of keys", "has it, and the nearest border is ",
		"has it, and the nearest borders are ",
	}[len(borders)]
	return fmt.Sprintf("no shard begins at %s, so nothing was merged: shard %d %s%s%s", key,
		id, where, strings.Join(borders, " and "), b.adviseOnKey())
}

// adviseOnKey returns advice if the key is the number of a shard, as shard move takes it, or a
// binary border as the list shows it.
func (b *borderChange) adviseOnKey() string {
	typed := string(b.key)
	if b.syntax.Hex {
		typed = b.syntax.Show(b.key)
	}
	for i := range b.before.Shards {
		s := &b.before.Shards[i]
		start := s.Keys().Start
		if len(start) > 0 && (fmt.Sprint(uint32(s.ID)) == typed || term.Printable(start) == typed) {
			return fmt.Sprintf(". To merge shard %d, run: miruvor shard merge %s", uint32(s.ID),
				term.KeyArgument(start))
		}
	}
	return ""
}

// awaitChange asks for the change until it is made, or refused for good.
func (b *borderChange) awaitChange(cmd *cobra.Command) (r kv.ShardChange, err error) {
	var refusal error
	unanswered := false // an earlier request may have planned the change
	var watch mergeWatch
	// A request for a merge that has to wait is not answered before its timeout.
	if absent := b.before.Absent(0, b.takers()...); b.merges && absent != "" {
		fmt.Fprintf(cmd.ErrOrStderr(), "miruvor: waits for the merge: %s\n", absent)
	}
	err = b.await(cmd, b.endpoints, "waits for the "+cmd.Name(),
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			if watch.asked {
				view, err := lookAt(ctx, client)
				if err != nil {
					return false, "", err
				}
				var reason string
				r.Shard, reason, refusal = watch.look(&view, time.Now())
				return reason == "", reason, nil
			}
			r, refusal = b.change(client, ctx, b.key)
			unanswered = unanswered || mayGoOn(refusal)
			switch uncertain := errors.Is(refusal, kv.ErrUncertain); {
			case b.merges && mayGoOn(refusal):
				watch = mergeWatch{key: b.key, syntax: b.syntax, asked: true}
				return false, "", nil
			case uncertain, errors.Is(refusal, httpclient.ErrUnreachable):
				return false, "", refusal
			case errors.Is(refusal, context.DeadlineExceeded):
				return false, "no answer yet", nil
			case errors.Is(refusal, kv.ErrConflict), errors.Is(refusal, kv.ErrNoLeader),
				errors.Is(refusal, kv.ErrTimeout), errors.Is(refusal, kv.ErrNotReady):
				return false, strings.TrimSuffix(refusal.Error(), "; try again later"), nil
			}
			return true, "", nil
		})
	r.Unsure = r.Unsure || unanswered
	return r, cmp.Or(err, refusal)
}

// mayGoOn reports whether a change of shards may be planned although its request has failed.
func mayGoOn(err error) bool {
	return errors.Is(err, kv.ErrUncertain) || errors.Is(err, kv.ErrTimeout)
}

// takers returns the shard that ended at the key before the change, if there was one. A merge
// needs all of its nodes.
func (b *borderChange) takers() []verdict.Shard {
	return slices.DeleteFunc(b.before.Around(b.key), func(s verdict.Shard) bool {
		return s.Keys().Contains(b.key)
	})
}

// mergeWatch follows a merge through views of the cluster, once a request for it has ended
// without a result. To ask for it again would plan it anew, if somebody has called it off.
type mergeWatch struct {
	key    []byte
	syntax term.KeySyntax
	// asked is true if a request may have planned the merge.
	asked bool
	// shard is the shard that is to be merged, 0 until a view says so.
	shard kv.ShardID
	// plannedAt is the time of the last view by which the merge may be planned, zero before the
	// first view.
	plannedAt time.Time
	// leaderless is true if the system shard had no leader in the first view. Without one, a
	// merge is neither planned nor called off.
	leaderless bool
}

// look returns one of three: the shard that has taken the keys, what the merge waits for, or
// that it is called off. It clears asked if the request has not planned the merge.
func (w *mergeWatch) look(view *overview.View, now time.Time) (kv.ShardID, string, error) {
	if w.plannedAt.IsZero() {
		w.plannedAt, w.leaderless = now, !hasSystemLeader(view)
	}
	s := view.Locate(w.key)
	if w.shard == 0 && beginsAt(s, w.key) && (s.MergesInto != 0 || s.MergeCalledOff) {
		w.shard = s.ID
	}
	switch {
	case s != nil && !beginsAt(s, w.key):
		return s.ID, "", nil
	case s == nil || !view.HasLeadersList(s) || s.ID == w.shard && s.MergesInto != 0:
		w.plannedAt = now
	case now.Sub(w.plannedAt) < oldMapMax:
	case w.shard != 0:
		return 0, "", fmt.Errorf("the merge is called off: shard %d begins at %s", uint32(s.ID),
			w.syntax.Mention(w.key))
	case w.leaderless:
		w.asked = false
	default:
		return 0, "", fmt.Errorf("the merge is called off, or the request ended before it was "+
			"planned: shard %d begins at %s. To plan it, run this again", uint32(s.ID),
			w.syntax.Mention(w.key))
	}
	return 0, w.waitsFor(view), nil
}

func hasSystemLeader(view *overview.View) bool {
	return slices.ContainsFunc(view.Shards, func(s verdict.Shard) bool {
		return s.ID == kv.SystemShard && view.HasLeadersList(&s)
	})
}

func (w *mergeWatch) waitsFor(view *overview.View) string {
	// A busy leader may seem to lack a majority. One that really does soon steps down.
	if reason := view.SystemShardDown(); reason != "" && !hasSystemLeader(view) {
		return reason
	}
	const needs = "both shards need copies on the same nodes, which have to be well, have " +
		"counted their keys, and have cleaned up after a split"
	return view.WithAbsent(needs, 0, view.Around(w.key)...) +
		". To call it off: miruvor shard split " + term.KeyArgument(w.key)
}
