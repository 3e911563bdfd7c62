package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// fault is a fault that is injected into a cluster, and removed.
type fault interface {
	fmt.Stringer
	// begin starts the fault. It may continue until end.
	begin(ctx context.Context, a *faultyCluster) error
	end(ctx context.Context, a *faultyCluster) error
}

// faultyCluster is a cluster with all faults that are active now. Its methods may be
// called from any goroutine.
type faultyCluster struct {
	*cluster
	history *history.History
	tenants *tenants
	// observe logs facts that are only known during the run, such as which node leads.
	observe func(format string, args ...any)

	mu sync.Mutex
	// links and disks are the active faults, disks by node.
	links map[*links]rule
	disks []map[*disk]faultfs.Fault
	drift []int64
	ahead []time.Duration
}

// rule has the conditions of links, by the host numbers of sender and receiver. The
// host number after the last node is the clients'.
type rule map[[2]int]netlab.Condition

// cut is a link without any traffic.
var cut = netlab.Condition{Cut: true}

func newFaultyCluster(c *cluster, h *history.History, observe func(string, ...any)) *faultyCluster {
	a := &faultyCluster{cluster: c, history: h, observe: observe, links: map[*links]rule{}}
	for range c.nodes {
		a.disks = append(a.disks, map[*disk]faultfs.Fault{})
	}
	a.drift, a.ahead = make([]int64, len(c.nodes)), make([]time.Duration, len(c.nodes))
	return a
}

// victim is a node by its index, or the node that leads a shard when the fault begins.
type victim struct {
	node  int
	leads bool
	shard int
}

func (v victim) String() string {
	if v.leads {
		return fmt.Sprintf("the leader of shard %d", v.shard)
	}
	return fmt.Sprintf("n%d", v.node+1)
}

// find returns the index of the node.
func (v victim) find(ctx context.Context, a *faultyCluster) int {
	if !v.leads {
		return v.node
	}
	if leader, _ := a.leader(ctx, kv.ShardID(v.shard)); leader >= 0 {
		return leader
	}
	return v.shard % len(a.nodes)
}

// leader returns the index of a shard's leader and its term, -1 if no node knows one.
func (cl *cluster) leader(ctx context.Context, shard kv.ShardID) (node int, term uint64) {
	node = -1
	for _, st := range cl.statuses(ctx) {
		for _, s := range st.Shards {
			if s.ID == shard && s.Leader != 0 && s.Term > term {
				node, term = cl.indexOf(&st, s.Leader), s.Term
			}
		}
	}
	return node, term
}

// indexOf returns the index of a node by its name in a status, -1 if that lacks it. IDs
// change when nodes join anew.
func (cl *cluster) indexOf(st *kv.Status, id kv.NodeID) int {
	for _, n := range st.Nodes {
		if n.ID == id {
			return slices.IndexFunc(cl.nodes, func(p *process) bool { return p.name == n.Name })
		}
	}
	return -1
}

// statuses asks all nodes at the same time, and leaves out those without an answer.
func (cl *cluster) statuses(ctx context.Context) []kv.Status {
	all := make([]*kv.Status, len(cl.nodes))
	var asked sync.WaitGroup
	for i := range cl.nodes {
		asked.Go(func() {
			if st, err := cl.status(ctx, i); err == nil {
				all[i] = &st
			}
		})
	}
	asked.Wait()
	var list []kv.Status
	for _, st := range all {
		if st != nil {
			list = append(list, *st)
		}
	}
	return list
}

// setLinks applies a fault's rule, or removes it if it is nil.
func (a *faultyCluster) setLinks(l *links, r rule) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r == nil {
		delete(a.links, l)
	} else {
		a.links[l] = r
	}
	for from := range len(a.nodes) + 1 {
		for to := range len(a.nodes) + 1 {
			if from != to {
				a.network.Set(a.host(from), a.host(to), a.condition([2]int{from, to}))
			}
		}
	}
}

// condition combines the rules of all faults for a link.
func (a *faultyCluster) condition(link [2]int) netlab.Condition {
	var all netlab.Condition
	for _, r := range a.links {
		c := r[link]
		all.Cut = all.Cut || c.Cut
		all.Loss = max(all.Loss, c.Loss)
		all.MTU = max(all.MTU, c.MTU)
		all.Delay += c.Delay
		all.Jitter = max(all.Jitter, c.Jitter)
	}
	return all
}

func (a *faultyCluster) host(number int) *netlab.Host {
	if number == len(a.nodes) {
		return a.self
	}
	return a.nodes[number].host
}

// setDisk applies a fault to a node's files, or removes it if it is nil.
func (a *faultyCluster) setDisk(node int, d *disk, f *faultfs.Fault) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if f == nil {
		delete(a.disks[node], d)
	} else {
		a.disks[node][d] = *f
	}
	return a.sendFaults(node, 0)
}

// setClock makes a node's clock jump, and drift from now on.
func (a *faultyCluster) setClock(node int, jump time.Duration, drift int64) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.drift[node] = drift
	return a.sendFaults(node, jump)
}

// setDate puts a node's date ahead of the machine's.
func (a *faultyCluster) setDate(node int, ahead time.Duration) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ahead[node] = ahead
	return a.sendFaults(node, 0)
}

// sendFaults sends a node its active faults. The caller holds a.mu.
func (a *faultyCluster) sendFaults(node int, jump time.Duration) error {
	return a.nodes[node].send(command{
		Faults: slices.Collect(maps.Values(a.disks[node])), Jump: jump, Drift: a.drift[node],
		Ahead: a.ahead[node],
	})
}

// restart starts a node again, with its active faults.
func (a *faultyCluster) restart(node int, epoch int64) error {
	if err := a.nodes[node].start(epoch); err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.sendFaults(node, 0)
}

// wait waits for d, or until ctx ends.
func wait(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
