package ctl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/overview"
)

const statusText = `Show the state of the cluster: first what is wrong, then all nodes, then the
shards. It asks every node of the cluster; one reachable endpoint is enough. Of more
than %d shards only those in trouble are listed, unless --all is given.

A node is one of:
  ready        it serves requests
  waiting      it can't serve yet; the first lines say what it waits for
  joining      it has no full copy of its shards yet: stop no other node until it is
               ready
  down         neither this command nor the other nodes can reach it
  not started  it was added to the cluster, and has not joined yet
  unreachable  this command can't reach it, but other nodes can
It is also drained if it is to have no shards: see miruvor node drain --help. It is a
learner if it has no vote: see miruvor node promote --help.

"survives" is how many more nodes may fail now, whichever they are, while all keys can
still be read and written.

The exit code is 1 if a shard can't be read or written, if the cluster refuses puts for
lack of disk space, or if no node answers.`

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
	term.AddChoice(cmd, s.output, "output", "o", "form of the answer")
	cmd.Flags().BoolVar(&s.all, "all", false, "list every shard, however many there are")
	return cmd
}

func (s *statusCommand) run(cmd *cobra.Command, _ []string) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), s.timeout)
	defer cancel()
	views := s.askBetweenElections(ctx)
	if err := usable(views); err != nil {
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
func (s *statusCommand) askBetweenElections(ctx context.Context) []overview.Answer {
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
// shard of a split yet, although all nodes answer, have their data, and reach each other.
func isElecting(views []overview.Answer) (electing bool) {
	for _, v := range views {
		isCut := func(n kv.NodeStatus) bool { return !n.Connected }
		if v.Err != nil || v.Status.Joining || slices.ContainsFunc(v.Status.Nodes, isCut) {
			return false
		}
		electing = electing || slices.ContainsFunc(v.Status.Shards, func(s kv.ShardStatus) bool {
			return s.Leader == 0
		})
	}
	shards := merge(views).Shards
	return electing || len(shards) > 0 && len(overview.Gaps(shards)) > 0
}

// askAll asks the endpoints, and then the nodes in their answers.
func (s *statusCommand) askAll(ctx context.Context) []overview.Answer {
	views := ask(ctx, s.endpoints, s.options)
	var more []string
	for _, v := range views {
		for _, node := range v.Status.Nodes {
			answered := slices.ContainsFunc(views, func(o overview.Answer) bool {
				return o.Err == nil && o.Status.Node == node.ID
			})
			if node.Client != "" && !answered && !slices.Contains(s.endpoints, node.Client) &&
				!slices.Contains(more, node.Client) {
				more = append(more, node.Client)
			}
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, askMax, errHangs)
	defer cancel()
	return withoutStrangers(append(views, ask(ctx, more, s.options)...), len(views))
}

// withoutStrangers takes the nodes of other clusters for down. Ours are the clusters of the first
// views, whose endpoints the user has named; if some of these serve, only those.
func withoutStrangers(views []overview.Answer, named int) []overview.Answer {
	serves := map[kv.ClusterID]bool{}
	someServe := false
	for i, v := range views {
		cluster := v.Status.Cluster
		if _, known := serves[cluster]; v.Err == nil && (known || i < named) {
			serves[cluster] = serves[cluster] || v.Status.Ready
			someServe = someServe || v.Status.Ready
		}
	}
	for i, v := range views {
		if ok, known := serves[v.Status.Cluster]; v.Err == nil && (!known || someServe && !ok) {
			views[i] = overview.Answer{Endpoint: v.Endpoint, Err: overview.ErrOtherCluster}
		}
	}
	return views
}

// askMax is how long to wait for the other nodes after the first answer, so that one
// that hangs doesn't delay the overview.
const askMax = time.Second

// errHangs is the error of a node that was given up because the others had answered.
var errHangs = errors.New("no answer")

// ask asks each endpoint for its own status, all at the same time.
func ask(
	ctx context.Context, endpoints []string, options func(endpoints ...string) httpclient.Options,
) []overview.Answer {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	views := make([]overview.Answer, len(endpoints))
	var wg sync.WaitGroup
	var first sync.Once
	for i, endpoint := range endpoints {
		wg.Go(func() {
			views[i] = askOne(ctx, endpoint, options(endpoint))
			if views[i].Err == nil {
				first.Do(func() { time.AfterFunc(askMax, func() { cancel(errHangs) }) })
			} else if errors.Is(context.Cause(ctx), errHangs) {
				views[i].Err = errHangs
			}
		})
	}
	wg.Wait()
	return views
}

func askOne(ctx context.Context, endpoint string, options httpclient.Options) overview.Answer {
	v := overview.Answer{Endpoint: strings.TrimPrefix(endpoint, "http://")}
	client, err := httpclient.New(options)
	if err != nil {
		v.Err = err
		return v
	}
	defer client.Close()
	v.Status, v.Err = client.Status(ctx)
	return v
}

// usable refuses answers that can't be merged: none, or from several clusters.
func usable(views []overview.Answer) error {
	var first *overview.Answer
	for i := range views {
		v := &views[i]
		switch {
		case v.Err != nil:
		case first == nil:
			first = v
		case v.Status.Cluster != first.Status.Cluster:
			return fmt.Errorf("%s belongs to cluster %v, %s to cluster %v: ask for one at a time",
				first.Endpoint, first.Status.Cluster, v.Endpoint, v.Status.Cluster)
		}
	}
	if first == nil {
		return failures(views)
	}
	return nil
}

// failures returns the errors of all answers, without repeating one.
func failures(views []overview.Answer) (all error) {
	for i, v := range views {
		same := func(o overview.Answer) bool { return o.Err.Error() == v.Err.Error() }
		if !slices.ContainsFunc(views[:i], same) {
			all = httpclient.JoinFailures(all, v.Err)
		}
	}
	return all
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}
