package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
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

// shardMove is the command that moves a replica of a shard.
type shardMove struct {
	*userCommand
	from, to string
	wait     bool
}

func newShardMove() *cobra.Command {
	m := &shardMove{userCommand: &userCommand{}}
	cmd := m.addTo(&cobra.Command{
		Use:   "move SHARD",
		Short: "Move a replica of a shard to another node",
		Long: `Move a replica of a shard to another node, without downtime. SHARD is its
number in miruvor shard list. The old replica is removed once the new one has caught up.
The new one stays for an hour; the cluster may move others to rebalance the nodes.`,
		Example: "  miruvor shard move 3 --from n1 --to n4 --wait",
		RunE:    m.run,
	}, 1)
	cmd.Flags().StringVar(&m.from, "from", "", "node that loses its replica")
	cmd.Flags().StringVar(&m.to, "to", "", "node that gets a replica")
	cmd.Flags().BoolVar(&m.wait, "wait", false,
		"wait until the replica has moved, and print the progress")
	return cmd
}

func (m *shardMove) run(cmd *cobra.Command, args []string) error {
	shard, err := strconv.ParseUint(args[0], 10, 32)
	switch {
	case err != nil:
		return term.Usagef("SHARD is %q, it must be a number; miruvor shard list shows them",
			args[0])
	case m.from == "" || m.to == "":
		return term.Usagef("--from and --to are needed")
	}
	var before overview.View
	err = m.do(cmd, func(ctx context.Context, client *httpclient.Client) (err error) {
		before, err = client.Cluster(ctx)
		return err
	})
	if err != nil {
		return err
	}
	move := func(ctx context.Context, client *httpclient.Client) (moveResult, error) {
		var moved moveResult
		moved.ID = kv.ShardID(shard)
		from, err := client.Node(ctx, m.from)
		if err != nil {
			return moved, err
		}
		to, err := client.Node(ctx, m.to)
		if err != nil {
			return moved, err
		}
		moved.From, moved.To = from.Label(), to.Label()
		watch := moveWatch{moved: moved.ShardMove, from: from.ID, to: to.ID}
		// While the replica moves the other way, the leader also tells where it should be.
		moved.wasComplete = watch.waitsFor(&before) == "" && watch.shard(&before).Nodes == nil
		order := kv.ShardMove{Shard: moved.ID, From: from.ID, To: to.ID}
		answer, err := client.MoveShard(ctx, order)
		if m.wait && errors.Is(err, kv.ErrConflict) {
			moved.wasComplete = false // else nothing would have been in its way
			answer, err = m.awaitTurn(cmd, order)
		}
		moved.Warning, moved.Unchanged = answer.Warning, isUnchanged(answer, moved.wasComplete)
		if err == nil && m.wait {
			moved.wasUnderWay, err = m.await(cmd, watch)
		}
		return moved, err
	}
	return show(m.userCommand, cmd, move, m.lines)
}

// moveResult is the output of a shardMove.
type moveResult struct {
	kvjson.ShardMove
	Unchanged bool `json:"unchanged,omitempty"`
	// wasComplete is true if the replica was there before the command.
	wasComplete bool
	// wasUnderWay is true if the command has waited for the move.
	wasUnderWay bool
}

func (m *shardMove) lines(moved moveResult) []string {
	unchanged := moved.Unchanged && !moved.wasUnderWay
	if unchanged && (moved.wasComplete || m.wait) {
		return []string{fmt.Sprintf("%s has a copy of shard %d already and %s has none, so "+
			"nothing was moved", moved.To, uint32(moved.ID), moved.From)}
	}
	if unchanged {
		return []string{fmt.Sprintf("%s is to have a copy of shard %d already and %s none, so "+
			"nothing was changed", moved.To, uint32(moved.ID), moved.From)}
	}
	lines := []string{
		fmt.Sprintf("%s gets a copy of shard %d, and then %s loses its own. miruvor shard list",
			moved.To, uint32(moved.ID), moved.From),
		"shows how far that is.",
	}
	if m.wait {
		lines = []string{fmt.Sprintf("shard %d has moved from %s to %s", uint32(moved.ID),
			moved.From, moved.To)}
	}
	if moved.Warning != "" {
		lines = append(lines, "warning: "+moved.Warning)
	}
	return lines
}

// awaitTurn asks for a move until no other move or split is in its way.
func (m *shardMove) awaitTurn(
	cmd *cobra.Command, move kv.ShardMove,
) (answer kv.ShardChange, err error) {
	var refusal error
	unanswered := false // an earlier request may have planned the move
	err = m.userCommand.await(cmd, m.endpoints,
		fmt.Sprintf("shard %d waits to move", uint32(move.Shard)),
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			switch answer, refusal = client.MoveShard(ctx, move); {
			case errors.Is(refusal, kv.ErrConflict), errors.Is(refusal, kv.ErrNoLeader):
				return false, strings.TrimSuffix(refusal.Error(), "; try again later"), nil
			case mayGoOn(refusal):
				unanswered = true
				return false, "", refusal // asking again does no harm
			}
			return true, "", nil
		})
	answer.Unsure = answer.Unsure || unanswered
	return answer, cmp.Or(err, refusal)
}

// await waits until the replica has moved, or the move is called off. It reports whether there was
// anything to wait for.
func (m *shardMove) await(cmd *cobra.Command, watch moveWatch) (waited bool, err error) {
	state := fmt.Sprintf("shard %d is moving", uint32(watch.moved.ID))
	err = m.userCommand.await(cmd, m.endpoints, state,
		func(ctx context.Context, client *httpclient.Client) (bool, string, error) {
			view, err := lookAt(ctx, client)
			if err != nil {
				return false, "", err
			}
			reason := watch.waitsFor(&view)
			if reason == "" {
				return true, "", nil
			}
			waited = true
			return false, reason, watch.calledOff(&view, time.Now())
		})
	return waited, err
}

// moveWatch follows a move through views of the cluster.
type moveWatch struct {
	moved    kvjson.ShardMove
	from, to kv.NodeID
	doubt    doubt
}

func (w *moveWatch) shard(view *overview.View) *verdict.Shard {
	i := slices.IndexFunc(view.Shards, func(s verdict.Shard) bool { return s.ID == w.moved.ID })
	if i < 0 {
		return nil
	}
	return &view.Shards[i]
}

// waitsFor returns what the move waits for, "" if it is complete.
func (w *moveWatch) waitsFor(view *overview.View) string {
	s := w.shard(view)
	if s == nil {
		return "no node tells of it"
	}
	has := func(node kv.NodeID) int {
		return slices.IndexFunc(s.Replicas, func(r verdict.Replica) bool { return r.Node == node })
	}
	switch at := has(w.to); {
	case !view.HasLeadersList(s):
		return view.WithAbsent("it has no leader that answers", 0, *s)
	case at < 0 || s.Replicas[at].Learner:
		return view.WithAbsent(w.moved.To+" has no full copy yet", w.from, *s)
	case has(w.from) >= 0:
		return view.WithAbsent(w.moved.From+" still has its copy", w.from, *s)
	}
	return ""
}

// calledOff returns why an incomplete move will not be completed, nil if it may be.
func (w *moveWatch) calledOff(view *overview.View, now time.Time) error {
	why, certain := "", false
	switch target := view.Node(w.to); {
	case target == nil || target.Leaving:
		why, certain = w.moved.To+" was removed from the cluster", true
	case target.Lost:
		why, certain = w.moved.To+" is lost, and other nodes get its copies", true
	case target.Drained:
		why = w.moved.To + " was drained"
	case w.shard(view) == nil && view.IsWhole():
		why = "it was merged into another shard"
	default:
		why = w.undone(view)
	}
	if !w.doubt.lasts(why != "", now) && !certain {
		return nil
	}
	return fmt.Errorf("the move of shard %d is %w: %s", uint32(w.moved.ID), errCalledOff, why)
}

// undone says where the shard stays, if another change has overruled the move.
func (w *moveWatch) undone(view *overview.View) string {
	s := w.shard(view)
	// The leader names no nodes if all that the map wants have a replica.
	if s == nil || !view.HasLeadersList(s) || s.Nodes != nil || len(s.Replicas) > view.Replicas {
		return ""
	}
	at := slices.IndexFunc(s.Replicas, func(r verdict.Replica) bool { return r.Node == w.to })
	switch {
	case at < 0:
		return "another change has taken " + w.moved.To + " off its nodes"
	case s.Replicas[at].Learner:
		return ""
	}
	return fmt.Sprintf("%s has a copy, but %s keeps its own in the place of another one",
		w.moved.To, w.moved.From)
}
