package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/internal/api/httpclient"
)

// step is a change of the cluster: a node joins, or a command of miruvor is run.
type step struct {
	name    string
	joins   bool
	command []string
	// nodes is the number of nodes afterwards.
	nodes int
}

func steps() []step {
	join := func(n int) step {
		return step{name: fmt.Sprintf("n%d joins", n), joins: true, nodes: n}
	}
	shard := func(verb, at string, nodes int) step {
		return step{
			name: verb + " at " + at, nodes: nodes, command: []string{"shard", verb, at, "--wait"},
		}
	}
	leave := func(n int) step {
		name := fmt.Sprintf("n%d", n)
		return step{
			name: name + " leaves", nodes: n - 1,
			command: []string{"node", "remove", name, "--wait", "--if-exists"},
		}
	}
	return []step{
		{name: "nothing", nodes: 1},
		join(2), join(3),
		shard("split", "8", 3), shard("split", "4", 3), shard("split", "c", 3), join(4), join(5),
		shard("merge", "c", 5), shard("merge", "4", 5), shard("merge", "8", 5),
		leave(5), leave(4), leave(3), leave(2),
	}
}

// operator does the steps.
type operator struct {
	o       *options
	cluster *cluster.Cluster
	// first asks the first node, which never leaves.
	first   *httpclient.Client
	clients *clients
	nodes   int
}

// stepMax is how long a step may take.
const stepMax = 30 * time.Minute

func newOperator(c *cluster.Cluster, o *options) (*operator, error) {
	first, err := httpclient.New(httpclient.Options{Endpoints: c.Endpoints[:1]})
	return &operator{o: o, cluster: c, first: first, nodes: 1}, err
}

func (op *operator) close() { op.first.Close() }

// do does a step, and waits until the cluster is at rest. Clients use the nodes that are
// members both before and after it.
func (op *operator) do(ctx context.Context, s step) error {
	ctx, cancel := context.WithTimeout(ctx, stepMax)
	defer cancel()
	staying := min(op.nodes, s.nodes)
	op.clients.use(op.cluster.Endpoints[:staying])
	op.nodes = s.nodes
	if s.joins {
		if err := op.cluster.Add("--join", op.cluster.Peer(0)); err != nil {
			return err
		}
	}
	ran := make(chan error, 1)
	go func() { ran <- op.run(ctx, s.command) }()
	var err error
	if op.o.kill {
		err = op.killOne(ctx, s.nodes)
	}
	if err = errors.Join(err, <-ran); err != nil {
		return err
	}
	return op.awaitRest(ctx)
}

// run runs a command of miruvor. If nodes are killed it may fail, and is repeated.
func (op *operator) run(ctx context.Context, args []string) error {
	for len(args) > 0 {
		all := slices.Concat(args, []string{"--endpoints", op.cluster.Endpoints[0]})
		said, err := exec.CommandContext(ctx, op.o.binary, all...).CombinedOutput()
		if err == nil {
			break
		}
		err = fmt.Errorf("%s: %w: %s", strings.Join(args, " "), err, said)
		if !op.o.kill || sleep(ctx, time.Second) != nil {
			return errors.Join(err, context.Cause(ctx))
		}
		fmt.Fprint(os.Stderr, "is repeated: ", err)
	}
	return nil
}

// killOne kills one of the first nodes within a second, and starts it again.
func (op *operator) killOne(ctx context.Context, nodes int) error {
	if err := sleep(ctx, rand.N(time.Second)); err != nil {
		return err
	}
	i := rand.N(nodes)
	if err := op.cluster.Kill(i); err != nil {
		return err
	}
	return op.cluster.Restart(i)
}

// awaitRest waits until all nodes are there, and all copies have been complete and in the same
// places for some time.
func (op *operator) awaitRest(ctx context.Context) error {
	last, since := "", time.Now()
	for {
		places, err := op.places(ctx)
		if err != nil || places != last {
			last, since = places, time.Now()
		} else if time.Since(since) >= op.o.rest {
			return nil
		}
		if ended := sleep(ctx, 200*time.Millisecond); ended != nil {
			return errors.Join(ended, err)
		}
	}
}

// places describes where the copies are. It fails while the cluster is changing.
func (op *operator) places(ctx context.Context) (string, error) {
	view, err := op.first.Cluster(ctx)
	if err != nil {
		return "", err
	}
	if !view.Serves || len(view.Nodes) != op.nodes {
		return "", fmt.Errorf("%d nodes: %q", len(view.Nodes), view.Troubles)
	}
	var places []string
	for _, s := range view.Shards {
		if len(s.Replicas) != min(op.nodes, 3) {
			return "", fmt.Errorf("shard %v has %d copies", s.ID, len(s.Replicas))
		}
		for _, r := range s.Replicas {
			if r.Learner || r.Silent {
				return "", fmt.Errorf("shard %v: the copy on %s is not ready", s.ID, r.NodeName)
			}
			places = append(places, fmt.Sprint(s.ID, r.NodeName))
		}
	}
	slices.Sort(places)
	return strings.Join(places, " "), nil
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
