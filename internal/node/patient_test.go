package node

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// patient is the cluster of a drill. Each of its nodes has a zone and a disk of its own.
type patient struct {
	*testCluster
	disks []*sickDisk
	// mends has the functions that end the current faults.
	mends []func()
	// commands are those that an operator has begun, and that wait for a remedy.
	commands sync.WaitGroup
	backup   original
	// stranger is a node of another cluster that runs in place of the third.
	stranger *Node
	// confined is a third node that answers clients, but not its peers.
	confined *Node
}

// sickDisk is a disk of 10 GiB that fails on demand.
type sickDisk struct {
	*faultfs.FS
	freeBytes atomic.Uint64
	// takenBytes, if it is set, returns how much of freeBytes the node's files take.
	takenBytes atomic.Pointer[func() uint64]
}

const ampleBytes = 5 << 30

// GetDiskUsage implements vfs.FS.
func (d *sickDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	free := d.freeBytes.Load()
	if taken := d.takenBytes.Load(); taken != nil {
		free -= min(free, (*taken)())
	}
	return vfs.DiskUsage{AvailBytes: free, TotalBytes: 10 << 30}, nil
}

func newPatient(t *testing.T) *patient {
	p := &patient{testCluster: &testCluster{t: t}}
	p.found(3, Cluster{}, DurabilityOS)
	return p
}

// found gives the patient a new cluster.
func (p *patient) found(size int, cl Cluster, durability Durability) {
	base := Config{Durability: durability, CompareInterval: time.Second}
	p.testCluster, p.disks = planCluster(p.t, size, cl, base), nil
	p.t.Cleanup(p.mend) // or a node could not stop
	for i := range p.nodes {
		p.equip(i)
		p.start(i)
	}
	p.awaitVerdict("a sound cluster", func(v *verdict.Verdict) bool { return v.Survives == 1 })
}

// equip gives the next node its disk and its zone.
func (p *patient) equip(i int) {
	disk := &sickDisk{FS: faultfs.New(vfs.Default, 1)}
	disk.freeBytes.Store(ampleBytes)
	p.disks = append(p.disks, disk)
	p.configs[i].Zone, p.configs[i].AdvertiseClient = p.configs[i].Name, p.configs[i].Name+":2379"
	if p.configs[i].Durability != DurabilityMemory {
		p.configs[i].hooks.fs = disk
	}
}

// awaitStatus is awaitVerdict for the command status, which asks at the nodes' addresses for
// clients, and so also learns of the stranger and the confined node.
func (p *patient) awaitStatus(what string, passes func(*verdict.Verdict) bool) {
	p.t.Helper()
	p.await(what, func() error {
		answers, err := p.nodes[0].Statuses(p.t.Context())
		if err != nil {
			return err
		}
		if p.stranger != nil && p.stranger == p.nodes[2] {
			at := p.configs[2].AdvertiseClient
			answers = append(answers, kv.StatusAnswer{Endpoint: at, Err: verdict.ErrOtherCluster})
		}
		if p.confined != nil {
			answers[2].Status, answers[2].Err = p.confined.Status(p.t.Context())
		}
		v := verdict.Judge(nil, placement.NewReports(answers))
		if passes(v) {
			return nil
		}
		sleep(p.t.Context(), pollPause)
		return fmt.Errorf("it survives %d, and finds %v", v.Survives, v.Findings)
	})
}

// plan prepares a node that joins, and returns its index.
func (p *patient) plan(name string) int {
	i := p.planJoin(name)
	p.equip(i)
	return i
}

// inject returns a strike that gives the disks of some nodes a fault.
func inject(fault faultfs.Fault, nodes ...int) step {
	return func(p *patient) {
		for _, i := range nodes {
			handle := p.disks[i].Inject(fault)
			p.mends = append(p.mends, func() { p.disks[i].Lift(handle) })
		}
	}
}

// leave returns a strike that fills the disks of some nodes, except for some bytes.
func leave(freeBytes uint64, nodes ...int) step {
	return func(p *patient) {
		for _, i := range nodes {
			p.disks[i].freeBytes.Store(freeBytes)
			p.mends = append(p.mends, func() { p.disks[i].freeBytes.Store(ampleBytes) })
		}
	}
}

// fillWithKeys is leave for disks that the value of a key has filled. Each byte in a file of the
// engine counts 512 times, so that a small value is enough.
func fillWithKeys(freeBytes uint64, nodes ...int) step {
	return func(p *patient) {
		p.put(0, "a", string(noise(mib)))
		p.awaitApplied()
		for _, i := range nodes {
			p.must(p.nodes[i].engine.Flush())
			pattern := filepath.Join(p.configs[i].Dir, "engine", "*")
			taken := func() (sum uint64) {
				files, _ := filepath.Glob(pattern)
				for _, file := range files {
					if info, err := os.Stat(file); err == nil { // or else it was just deleted
						sum += 512 * uint64(info.Size())
					}
				}
				return sum
			}
			p.disks[i].takenBytes.Store(&taken)
			leave(taken()+freeBytes, i)(p)
		}
	}
}

// mend ends all faults.
func (p *patient) mend() {
	for _, mend := range p.mends {
		mend()
	}
	p.mends = nil
}

// blockThird makes a worker of the third node stand still.
func (p *patient) blockThird() {
	stuck := make(chan struct{})
	p.mends = append(p.mends, func() { close(stuck) })
	stand := func(wire.Instant, *worker.Worker) { <-stuck }
	p.nodes[2].threads.get()[0].inbox.put(input{run: stand})
}

// holdCopies starts a fourth node that can't take its copies until it is mended.
func (p *patient) holdCopies() {
	i := p.plan("n4")
	p.start(i)
	p.awaitReady(i)
	inject(hangs, i)(p)
}

// differWithoutThird changes a value on the second node while the third is down.
func (p *patient) differWithoutThird() {
	rev := p.put(0, "a", "right")
	p.awaitApplied()
	p.stop(2)
	p.changeValue(1, "a", rev, "wrong")
}

// begin runs a command that ends only after the remedy.
func (p *patient) begin(command func()) { p.commands.Go(command) }

// command repeats a call to the first node until it succeeds, as the command line does.
func (p *patient) command(call func(context.Context, *Node) error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	var err error
	if !poll(ctx, pollPause, func() bool { err = call(ctx, p.nodes[0]); return err == nil }) {
		p.t.Errorf("the command does not end: %v", err)
	}
}

func (p *patient) remove(id kv.NodeID) {
	p.command(func(ctx context.Context, n *Node) error { return n.RemoveNode(ctx, id) })
	if removed := p.nodes[id-1]; removed != nil {
		p.t.Cleanup(func() {
			p.mend()
			p.nodes[id-1], _ = nil, removed.Stop(p.t.Context()) // it says that it was removed
		})
	}
}

func (p *patient) drainThird(drained bool) {
	p.command(func(ctx context.Context, n *Node) error {
		_, err := n.DrainNode(ctx, 3, drained)
		return err
	})
}

// add announces a fourth node, and returns its index.
func (p *patient) add(as func(*Node, context.Context, string, string) (kv.NodeID, error)) int {
	i := p.plan("n4")
	p.command(func(ctx context.Context, n *Node) error {
		_, err := as(n, ctx, "n4", p.configs[i].Listen)
		return err
	})
	return i
}

// replaceThird is `miruvor node replace n3 n4`.
func (p *patient) replaceThird() {
	i := p.plan("n4")
	p.start(i)
	p.awaitReady(i)
	p.remove(3)
}

// rebuildThird is `miruvor rebuild`. No other node may be rebuilt before.
// stopDamagedThird returns once the other nodes have missed it.
func (p *patient) stopDamagedThird() {
	p.awaitVerdict("the damage", func(v *verdict.Verdict) bool { return v.Has(health.FileDamaged) })
	virtual.Wait(3 * time.Second) // they ask for its facts each second
	p.stop(2)
	virtual.Wait(10 * time.Second)
}

func (p *patient) rebuildThird() {
	p.awaitVerdict("a refusal", func(v *verdict.Verdict) bool { return v.MayRebuild(2) != nil })
	p.stop(2)
	p.rebuildStopped()
}

// rebuildStopped is `miruvor rebuild` on the third node, which does not run.
func (p *patient) rebuildStopped() {
	p.awaitVerdict("its consent", func(v *verdict.Verdict) bool { return v.MayRebuild(3) == nil })
	p.mend()
	p.setAside(2)
	p.start(2)
}

// holdCopiesForRoom starts a fourth node that has no room for copies until it is mended.
func (p *patient) holdCopiesForRoom() {
	i := p.plan("n4")
	leave(100*mib, i)(p)
	p.start(i)
}

// failThird makes the third node stop by itself.
func (p *patient) failThird() {
	inject(faultfs.Fault{Ops: faultfs.Sync, Errno: syscall.EIO}, 2)(p)
	<-p.nodes[2].Failed()
	p.nodes[2], _ = nil, p.nodes[2].Stop(p.t.Context()) // its disk fails again
}

// muteThird keeps the third node from giving its status.
func (p *patient) muteThird() {
	muted := make(chan struct{})
	p.mends = append(p.mends, func() { close(muted) })
	p.nodes[2].OnStatus(func(*kv.Status) { <-muted })
}

// leaveThirdBehind writes many entries, for which the third node has no room.
func (p *patient) leaveThirdBehind() {
	leave(100*mib, 2)(p)
	p.awaitVerdict("a full disk", func(v *verdict.Verdict) bool { return v.Has(health.DiskFull) })
	// The node stores entries until its replicas have learned that the others have room.
	p.awaitVerdict("a lag", func(v *verdict.Verdict) bool {
		for range verdict.BehindMin / 10 {
			p.put(0, "a", "v")
		}
		return v.Has(verdict.NodeBehind)
	})
}

// nearQuota starts the third node with a quota that it has nearly used up.
func (p *patient) nearQuota() {
	p.put(0, "a", string(noise(mib)))
	p.awaitApplied()
	p.restartThird() // which flushes the value
	p.awaitReady(2)
	_, inUseBytes := p.nodes[2].engine.DiskUsage()
	p.configs[2].QuotaBytes = inUseBytes + inUseBytes/20
	p.restartThird()
	p.configs[2].QuotaBytes = 0 // for its next start
}

// exceedQuota starts the third node with a quota that it has used up.
func (p *patient) exceedQuota() {
	p.put(0, "a", string(noise(mib)))
	p.configs[2].QuotaBytes = mib / 2
	p.restartThird()
	p.configs[2].QuotaBytes = 0 // for its next start
}

// restartThird ends all faults, and starts the third node again.
func (p *patient) restartThird() {
	p.mend()
	p.stop(2)
	p.start(2)
}

func (p *patient) promoteFourth() {
	p.command(func(ctx context.Context, n *Node) error { return n.PromoteNode(ctx, 4) })
}
