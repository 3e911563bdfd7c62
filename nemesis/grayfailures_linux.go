package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/aside"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// grayFailure is a fault of one node, and how the cluster has to report it.
type grayFailure struct {
	name  string
	fault func(node int) fault
	// finding must be in the kind or the cause of its finding, event in one of its events.
	finding, event string
}

// shortPacketBytes is the MTU of a path with a tunnel that nobody has told the nodes about.
const shortPacketBytes = 1400

// replicaDiffers may be over before status is asked. Then that has to name what was set aside.
const replicaDiffers = "replica_differs"

var grayFailures = []grayFailure{
	{"hung-disk", func(node int) fault {
		f := faultfs.Fault{Ops: faultfs.Write | faultfs.Sync, Delay: time.Hour}
		return &disk{name: "hung disk", victims: []victim{{node: node}}, fault: f}
	}, "disk_hung", "disk_hung begins"},
	{"slow-disk", func(node int) fault {
		f := faultfs.Fault{Ops: faultfs.Sync, Delay: 300 * ms}
		return &disk{name: "slow disk", victims: []victim{{node: node}}, fault: f}
	}, "disk_slow", "disk_slow begins"},
	{"long-packets", func(node int) fault {
		return &links{
			name: "long packets are lost", of: []victim{{node: node}}, in: true, out: true,
			condition: netlab.Condition{MTU: shortPacketBytes},
		}
	}, "link_mtu", "link_mtu begins"},
	{"wrong-clock", func(node int) fault {
		return wrongDate{node}
	}, "clock_wrong", "clock_wrong begins"},
	{"reverted", func(node int) fault {
		return reverted{node}
	}, "lacks writes that it has acknowledged", "lacks entries that this node has acknowledged"},
	{"others-reverted", func(node int) fault {
		return othersReverted{node}
	}, replicaDiffers, "majority is set aside"},
	{"changed-value", func(node int) fault {
		return changedValue{node}
	}, replicaDiffers, "majority is set aside"},
}

// checkStatus returns nil if status names the node and the cause, and blames no other node.
func (g *grayFailure) checkStatus(v *overview.View, faulty string) error {
	at := slices.IndexFunc(v.Nodes, func(n verdict.Node) bool { return n.Name == faulty })
	if at < 0 {
		return fmt.Errorf("status lacks %s: %q", faulty, v.Troubles)
	}
	node := &v.Nodes[at]
	named := g.finding == replicaDiffers && node.Storage != nil &&
		node.Storage.SetAside != kv.SetAside{}
	for _, f := range v.Findings {
		if f.Node != node.ID && f.Peer != node.ID {
			return fmt.Errorf("status blames a sound node: %s", f.Cause)
		}
		named = named || f.Node == node.ID && len(v.Troubles) > 0 &&
			strings.Contains(string(f.Kind)+" "+f.Cause, g.finding)
	}
	if !named {
		return fmt.Errorf("status lacks %q of %s: %q", g.finding, faulty, v.Troubles)
	}
	return nil
}

// wrongDate changes the date that one process reads.
type wrongDate struct{ node int }

func (w wrongDate) String() string { return fmt.Sprintf("n%d's clock is 40 days ahead", w.node+1) }

func (w wrongDate) begin(_ context.Context, a *faultyCluster) error {
	return a.setDate(w.node, 40*24*time.Hour)
}

func (w wrongDate) end(_ context.Context, a *faultyCluster) error { return a.setDate(w.node, 0) }

// plantedKey is in shard 1.
const plantedKey = "!planted"

// plant writes plantedKey, and waits until a node has applied that.
func (a *faultyCluster) plant(ctx context.Context, node int, value string) error {
	err := insist(ctx, func() error { return a.put(ctx, plantedKey, []byte(value)) })
	if err != nil {
		return err
	}
	return insistOn(ctx, func(ctx context.Context) error {
		got, err := a.clients[node].Range(ctx,
			kv.RangeRequest{Range: kv.PointRange([]byte(plantedKey)), Serializable: true})
		if err == nil && (len(got.KVs) == 0 || string(got.KVs[0].Value) != value) {
			err = fmt.Errorf("n%d lacks the value %q", node+1, value)
		}
		return err
	})
}

// whileStopped changes the directory of a node between a stop and a start.
func (a *faultyCluster) whileStopped(node int, change func(p *process) error) error {
	p := a.nodes[node]
	hung := time.AfterFunc(stopMax, func() { _ = p.Signal(syscall.SIGABRT) })
	if _ = p.End(syscall.SIGTERM); !hung.Stop() {
		return fmt.Errorf("%s did not stop within %v", p.name, stopMax)
	}
	return errors.Join(change(p), a.restart(node, 0))
}

// reverted starts a node on an old copy of its directory, and rebuilds it at the end.
type reverted struct{ node int }

func (r reverted) String() string { return fmt.Sprintf("n%d is reverted to a snapshot", r.node+1) }

func (r reverted) begin(ctx context.Context, a *faultyCluster) error {
	err := a.whileStopped(r.node, (*process).takeSnapshot)
	if err := errors.Join(err, a.plant(ctx, r.node, "after the snapshot")); err != nil {
		return err
	}
	return a.whileStopped(r.node, func(p *process) error {
		p.ExpectExit(true)
		return p.revert()
	})
}

func (p *process) takeSnapshot() error { return os.CopyFS(p.dir+".snapshot", os.DirFS(p.dir)) }

func (p *process) revert() error {
	old := p.dir + ".snapshot"
	return errors.Join(p.deleteDirectory(), os.CopyFS(p.dir, os.DirFS(old)), os.RemoveAll(old))
}

func (r reverted) end(ctx context.Context, a *faultyCluster) error {
	defer a.nodes[r.node].ExpectExit(false)
	return errors.Join(wipe(r).begin(ctx, a), wipe(r).end(ctx, a))
}

// othersReverted lets all other nodes go on from old copies, before a node returns.
type othersReverted struct{ node int }

func (r othersReverted) String() string {
	return fmt.Sprintf("all but n%d are reverted to snapshots", r.node+1)
}

func (r othersReverted) begin(ctx context.Context, a *faultyCluster) error {
	err := r.restartOthers(a, (*process).takeSnapshot)
	if err := errors.Join(err, a.plant(ctx, r.node, "after the snapshots")); err != nil {
		return err
	}
	return a.whileStopped(r.node, func(*process) error {
		// Until the old copies serve all shards, the node's return would make them refuse.
		return errors.Join(r.restartOthers(a, (*process).revert), insist(ctx, func() error {
			if _, err := a.everybody.Range(ctx, kv.RangeRequest{CountOnly: true}); err != nil {
				return err
			}
			return a.put(ctx, plantedKey, []byte("after the revert"))
		}))
	})
}

func (r othersReverted) restartOthers(a *faultyCluster, change func(*process) error) (err error) {
	for i, p := range a.nodes {
		if i != r.node {
			p.Kill()
		}
	}
	for i, p := range a.nodes {
		if i != r.node {
			err = errors.Join(err, change(p), a.restart(i, 0))
		}
	}
	return err
}

// end deletes what was set aside, so that it can't count for a later fault.
func (r othersReverted) end(_ context.Context, a *faultyCluster) error {
	p := a.nodes[r.node]
	return errors.Join(os.RemoveAll(filepath.Join(p.dir, datadir.AsideDir)),
		os.RemoveAll(filepath.Join(p.dir, aside.Folder)))
}

// changedValue changes a value through a node's storage engine, so that all checksums are right.
type changedValue struct{ node int }

func (c changedValue) String() string { return fmt.Sprintf("a value changes on n%d", c.node+1) }

func (c changedValue) begin(ctx context.Context, a *faultyCluster) error {
	if err := a.plant(ctx, c.node, "right"); err != nil {
		return err
	}
	return a.whileStopped(c.node, func(p *process) error {
		return datadir.WithLock(vfs.Default, p.dir, func(d *datadir.Dir) error {
			quiet := engine.Options{Logger: slog.New(slog.DiscardHandler)}
			return d.WithEngine(quiet, changePlanted)
		})
	})
}

func (changedValue) end(context.Context, *faultyCluster) error { return nil }

func changePlanted(e engine.Engine) error {
	span := keyspace.VersionSpan(kv.PointRange([]byte(plantedKey)))
	versions, err := e.NewIter(span.Start, span.End)
	if err != nil {
		return err
	}
	if !versions.First() || !bytes.Contains(versions.Value(), []byte("right")) {
		return errors.Join(errors.New("the engine lacks the planted value"), versions.Close())
	}
	b, wrong := e.NewBatch(), bytes.Replace(versions.Value(), []byte("right"), []byte("wrong"), 1)
	err = b.Set(versions.Key(), wrong)
	return errors.Join(err, versions.Close(), b.Commit(), b.Close(), e.Flush())
}
