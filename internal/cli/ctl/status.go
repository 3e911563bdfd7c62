package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

const statusText = `Show the state of the cluster: first what is wrong, then all nodes, then the
shards. It asks every node of the cluster; one reachable endpoint is enough. Of more
than %d shards only those in trouble are listed, unless --all is given.

A node is one of:
  ready        it serves requests
  waiting      it can't serve yet; the first lines say what it waits for
  joining      its replicas are still catching up: stop no other node until it is
               ready
  down         neither this command nor the other nodes can reach it
  not started  it was added to the cluster, and has not joined yet
  unreachable  this command can't reach it, but other nodes can
It is also drained if it is to have no shards: see miruvor node drain --help. It is a
learner if it has no vote: see miruvor node promote --help.

"survives" is how many more nodes may fail now, whichever they are, while all keys can
still be read and written.

The exit code is 1 if a shard can't be read or written, as when most of its disks
hang, if the cluster refuses puts for lack of disk space, or if no node answers.`

type statusCommand struct {
	*Remote
	output *term.Choice
	all    bool
}

func newStatus() *cobra.Command {
	s := &statusCommand{output: term.NewChoice(term.OutputTable, term.OutputJSON)}
	cmd := &cobra.Command{
		Use:               "status",
		Short:             "Show what is wrong, nodes, shards, disks and lag",
		Long:              fmt.Sprintf(statusText, shardsListedMax),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE:              s.run,
	}
	term.TakeArgument(cmd, "ENDPOINT", "endpoints")
	s.Remote = AddRemote(cmd)
	term.AddChoice(cmd, s.output, "output", "o", "output format")
	cmd.Flags().BoolVar(&s.all, "all", false, "list every shard, however many there are")
	return cmd
}

func (s *statusCommand) run(cmd *cobra.Command, _ []string) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
	defer cancel()
	views := s.askBetweenElections(ctx)
	if err := survey.Usable(views); err != nil {
		return term.Ended(cmd.Context(), err)
	}
	t := merge(views)
	var err error
	if s.output.Value == term.OutputJSON {
		err = term.PrintJSON(cmd.OutOrStdout(), t)
	} else {
		err = t.print(cmd.OutOrStdout(), s.all)
	}
	if err == nil && !t.Serves {
		err = errors.New("the cluster can't serve all requests: " + t.Troubles[0])
	}
	return err
}

// electionMax is how long status waits for an election to end, electionPause the time between
// two rounds of questions.
const (
	electionMax   = 2 * time.Second
	electionPause = 100 * time.Millisecond
)

// askBetweenElections is askAll, repeated for a while during an election. A healthy cluster
// hands leaderships over by itself, and its clients only wait for a moment.
func (s *statusCommand) askBetweenElections(ctx context.Context) []kv.StatusAnswer {
	views := s.askAll(ctx)
	for begin := time.Now(); isElecting(views) && time.Since(begin) < electionMax; {
		select {
		case <-time.After(electionPause):
		case <-ctx.Done():
		}
		next := s.askAll(ctx)
		if ctx.Err() != nil {
			break // the last answers stand
		}
		views = next
	}
	return views
}

// isElecting reports whether a node knows no leader of one of its shards, or none knows the new
// shard of a split or a tenant yet, although all nodes answer, have their data, and are connected.
func isElecting(views []kv.StatusAnswer) (electing bool) {
	for _, v := range views {
		isCut := func(n kv.NodeStatus) bool { return !n.Connected }
		if v.Err != nil || v.Status.Joining || slices.ContainsFunc(v.Status.Nodes, isCut) {
			return false
		}
		electing = electing || slices.ContainsFunc(v.Status.Shards, func(s kv.ShardStatus) bool {
			return s.Leader == 0
		})
	}
	t := merge(views)
	return electing || t.TenantsMissing() > 0 ||
		len(t.Shards) > 0 && !t.IsOfTenant() && len(verdict.Gaps(t.Shards)) > 0
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}
