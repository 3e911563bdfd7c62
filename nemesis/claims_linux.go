package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/eventlog"
	"github.com/miruvor/miruvor/internal/node/overview"
)

const (
	// namedMax is how long a fault may last before status and events have it. forgivenMax is how
	// long status may complain after its end.
	namedMax    = 30 * time.Second
	forgivenMax = 90 * time.Second
	// quietMin is how long status is watched before the first fault.
	quietMin = 6 * time.Second
	// claimPause is the time between two questions, and between two writes to a shard.
	claimPause = 500 * time.Millisecond
)

// claims is a run that checks what status and events say, one gray failure at a time. It judges no
// history: reverted machines lose acknowledged writes.
type claims struct{ *run }

func (c claims) do(ctx context.Context) error {
	if err := c.startCluster(); err != nil {
		return err
	}
	defer func() { _ = c.cluster.close() }()
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() {
		if err := c.machine.run(ctx, c.history, c.config.dir); err != nil {
			c.fail(err)
		}
	})
	background.Go(func() {
		for ; ctx.Err() == nil; wait(ctx, claimPause) {
			_ = c.writeAll(ctx) // it is only load
		}
	})
	err := c.checkAll(ctx)
	cancel()
	if background.Wait(); err == nil && c.problemCount() > 0 {
		err = errors.New("not all is well, see above")
	}
	return err
}

func (c claims) checkAll(ctx context.Context) error {
	if err := c.checkQuiet(ctx); err != nil {
		return fmt.Errorf("without faults: %w", err)
	}
	rng := rand.New(rand.NewPCG(c.config.seed, 1))
	for _, g := range grayFailures {
		if len(c.config.only) > 0 && !slices.Contains(c.config.only, g.name) {
			continue
		}
		if err := c.check(ctx, &g, rng); err != nil {
			return fmt.Errorf("%s: %w", g.name, err)
		}
	}
	return nil
}

// checkQuiet expects no complaint, unless the machine has stalled: that is a real fault.
func (c claims) checkQuiet(ctx context.Context) error {
	if err := c.await(ctx, readyMax, c.isWell); err != nil {
		return err
	}
	for end := c.history.Now() + quietMin; c.history.Now() < end; wait(ctx, claimPause) {
		if found := c.view(ctx).Findings; len(found) > 0 && c.machine.stalledFor() == 0 {
			return fmt.Errorf("status says that %s", found[0].Cause)
		}
	}
	return nil
}

// check injects a fault into a node that has the first shard of keys.
func (c claims) check(ctx context.Context, g *grayFailure, rng *rand.Rand) error {
	if err := c.await(ctx, forgivenMax, c.isWell); err != nil {
		return fmt.Errorf("before the fault: %w", err)
	}
	holders := c.cluster.followers(ctx, 1, -1)
	if len(holders) == 0 {
		return errors.New("no node has shard 1")
	}
	node, began := holders[rng.IntN(len(holders))], time.Now()
	f, name := g.fault(node), c.cluster.nodes[node].name
	c.observe("%v", f)
	if err := f.begin(ctx, c.cluster); err != nil {
		return err
	}
	var view *overview.View
	injected := time.Now()
	err := c.await(ctx, namedMax, func(ctx context.Context) error {
		view = c.view(ctx)
		return cmp.Or(g.checkStatus(view, name), c.checkEvents(ctx, g, name, began))
	})
	if err != nil {
		return err
	}
	c.observe("named after %v: %q", time.Since(injected).Round(ms), view.Troubles)
	if err := errors.Join(c.checkSurvives(ctx, view, name), f.end(ctx, c.cluster)); err != nil {
		return err
	}
	if err := c.await(ctx, forgivenMax, c.isWellAfterKills); err != nil {
		return fmt.Errorf("after the fault: %w", err)
	}
	c.observe("all is well again")
	return nil
}

// await returns the last error of try, unless that succeeds in time.
func (c claims) await(
	ctx context.Context, limit time.Duration, try func(context.Context) error,
) error {
	limited, cancel := c.withTimeout(ctx, limit)
	defer cancel()
	for ; ; wait(limited, claimPause) {
		if err := try(ctx); err == nil {
			return nil
		} else if limited.Err() != nil {
			return fmt.Errorf("after %v: %w", limit, err)
		}
	}
}

// view returns what `miruvor status` prints.
func (c claims) view(ctx context.Context) *overview.View {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	answers := survey.AskAll(ctx, httpclient.Options{Endpoints: c.cluster.endpoints()})
	if err := survey.Usable(answers); err != nil {
		return &overview.View{Troubles: []string{err.Error()}}
	}
	return new(overview.Merge(answers))
}

func (c claims) isWell(ctx context.Context) error {
	v := c.view(ctx)
	if len(v.Troubles)+len(v.Findings) > 0 || v.Survives != (c.config.replicas-1)/2 {
		return fmt.Errorf("status says %q, and that it survives %d", v.Troubles, v.Survives)
	}
	return nil
}

// isWellAfterKills is isWell, but follows the remedy for a node that was killed so often that it
// counts as crashing: it stops and starts that node in order.
func (c claims) isWellAfterKills(ctx context.Context) error {
	v := c.view(ctx)
	for i, p := range c.cluster.nodes {
		crashes := func(f kv.Finding) bool {
			return f.Kind == health.NodeRestarting && f.Severity == kv.SeverityFailed &&
				v.NameOf(f.Node) == p.name
		}
		if slices.ContainsFunc(v.Findings, crashes) {
			err := errors.Join(p.Stop(recoveryMax), c.cluster.restart(i, 0))
			wait(ctx, 3*health.Interval) // until its peers have heard the new process
			if err != nil {
				return err
			}
		}
	}
	return c.isWell(ctx)
}

// checkEvents asks another node than the faulty one. A wrong clock must not misdate an event.
func (c claims) checkEvents(
	ctx context.Context, g *grayFailure, faulty string, began time.Time,
) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	other := slices.IndexFunc(c.cluster.nodes, func(p *process) bool { return p.name != faulty })
	report, err := c.cluster.clients[other].Events(ctx,
		eventlog.Query{Node: faulty, Since: began, Limit: eventlog.LimitMax})
	if err != nil {
		return err
	}
	var texts []string
	for _, e := range report.Events {
		if time.Until(e.Time) > time.Minute {
			return fmt.Errorf("%q is dated %v", e.Message, e.Time)
		}
		texts = append(texts, e.Message+" "+e.Details["cause"])
	}
	if !strings.Contains(strings.Join(texts, "\n"), g.event) {
		return fmt.Errorf("the events of %s lack %q: %q", faulty, g.event, texts)
	}
	return nil
}

// checkSurvives kills as many nodes as status allows, and expects writes.
func (c claims) checkSurvives(ctx context.Context, v *overview.View, faulty string) error {
	lost := worstLoss(v, faulty)
	c.observe("it survives %d, so %q are killed", v.Survives, lost)
	for _, p := range c.cluster.nodes {
		if slices.Contains(lost, p.name) {
			p.Kill()
		}
	}
	err := c.await(ctx, recoveryMax, c.writeAll)
	if err != nil {
		err = fmt.Errorf("it should survive %d, but without %q, %w", v.Survives, lost, err)
	}
	for i, p := range c.cluster.nodes {
		if slices.Contains(lost, p.name) {
			err = errors.Join(err, c.cluster.restart(i, 0))
		}
	}
	return err
}

// worstLoss returns v.Survives sound nodes that share a shard with the faulty one, its leader
// first. Shard 1 is that of all faults in data.
func worstLoss(v *overview.View, faulty string) (names []string) {
	for _, s := range v.Shards {
		for _, r := range s.Replicas {
			switch {
			case s.ID != 1 || r.NodeName == faulty || r.Learner:
			case r.NodeName == s.LeaderName:
				names = slices.Insert(names, 0, r.NodeName)
			default:
				names = append(names, r.NodeName)
			}
		}
	}
	return names[:min(v.Survives, len(names))]
}

// writeAll writes a value of several packets to each shard.
func (c claims) writeAll(ctx context.Context) error {
	value := bytes.Repeat([]byte("v"), 3*shortPacketBytes)
	for _, start := range append([]string{""}, c.config.splitAt...) {
		if err := c.cluster.put(ctx, start+"!load", value); err != nil {
			return fmt.Errorf("the shard from %q can't be written: %w", start, err)
		}
	}
	return nil
}

// put tries the nodes in turn.
func (cl *cluster) put(ctx context.Context, key string, value []byte) error {
	put := kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{Key: []byte(key), Value: value}}}}
	err := errors.New("no node runs")
	for i := 0; i < len(cl.nodes) && err != nil; i++ {
		if cl.nodes[i].Running() {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			_, err = cl.clients[i].Txn(ctx, put)
			cancel()
		}
	}
	return err
}
