package node

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// step is a fault that befalls a patient, or something that its operator does.
type step = func(*patient)

// steps returns a step that takes several in order.
func steps(all ...step) step {
	return func(p *patient) {
		for _, take := range all {
			take(p)
		}
	}
}

// onEach returns a step that does the same to some nodes, which it knows by their indexes.
func onEach(nodes []int, do func(*patient, int)) step {
	return func(p *patient) {
		for _, i := range nodes {
			do(p, i)
		}
	}
}

func start(nodes ...int) step { return onEach(nodes, (*patient).start) }
func stop(nodes ...int) step  { return onEach(nodes, (*patient).stop) }

func join(name string) step    { return func(p *patient) { p.start(p.plan(name)) } }
func remove(id kv.NodeID) step { return func(p *patient) { p.remove(id) } }
func beginRemoval(p *patient)  { p.begin(func() { p.remove(3) }) }
func awaitCommands(p *patient) { p.commands.Wait() }
func drain(p *patient)         { p.drainThird(true) }
func undrain(p *patient)       { p.drainThird(false) }

func await(kind kv.FindingKind) step { return func(p *patient) { p.awaitFinding(kind) } }

func awaitPut(p *patient) { p.await("a put", func() error { return p.tryPut(0, "after") }) }

// awaitRoom waits until the third node is below its quota.
func awaitRoom(p *patient) {
	p.awaitVerdict("room", func(v *verdict.Verdict) bool {
		s := v.Node(3).Storage
		return s != nil && s.InUseBytes < s.QuotaBytes
	})
}

func moveTo(i int, zone string) step {
	return func(p *patient) {
		p.awaitReady(i)
		p.stop(i)
		p.configs[i].Zone = zone
		p.start(i)
	}
}

// refound exchanges the patient's cluster for one of another shape.
func refound(size, shards int, durability Durability) step {
	return func(p *patient) {
		stop(0, 1, 2)(p)
		p.found(size, Cluster{Shards: shards}, durability)
	}
}

// loseThirdAfter stops the third of four nodes, whose copies the others take over after a time.
func loseThirdAfter(wait time.Duration) step {
	return func(p *patient) {
		stop(0, 1, 2)(p)
		for i := range p.configs {
			p.configs[i].ReplaceAfter = wait
		}
		steps(start(0, 1, 2), join("n4"))(p)
		p.awaitAll()
		p.stop(2)
	}
}

// startEmpty starts nodes with their old settings, and without their data.
func startEmpty(nodes ...int) step {
	return func(p *patient) { p.empty(nodes...); start(nodes...)(p) }
}

// joinEmpty is startEmpty with --join and the address of the first node.
func joinEmpty(nodes ...int) step {
	return func(p *patient) { p.joinAt(0, nodes...) }
}

func (p *patient) joinAt(member int, nodes ...int) {
	for _, i := range nodes {
		p.configs[i].Cluster = Cluster{Join: []string{p.configs[member].Listen}}
	}
	startEmpty(nodes...)(p)
}

// setAside is `miruvor rebuild --force` on several nodes at once.
func setAside(nodes ...int) step {
	return steps(onEach(nodes, func(p *patient, i int) { p.setAside(i) }), start(nodes...))
}

// putBack is `miruvor rebuild --undo` on one node after the other.
func putBack(nodes ...int) step {
	return onEach(nodes, func(p *patient, i int) {
		p.stop(i)
		_, _, err := repair.PutBack(p.configs[i].Dir+".aside", p.copiesOn(kv.NodeID(i+1)))
		p.must(err)
		p.start(i)
	})
}

// declareLost is `miruvor recover --lost` on one node.
func declareLost(i int, lost ...string) step {
	return func(p *patient) { p.recoverShards(i, repair.Loss{Nodes: lost}) }
}

// recoverFrom stops the survivors, runs `miruvor recover report`, `plan` and `apply`, and starts
// them again.
func recoverFrom(survivors ...int) step {
	return func(p *patient) {
		var lost []string
		for _, n := range p.status(0).Nodes {
			if !slices.Contains(survivors, int(n.ID)-1) {
				lost = append(lost, n.Name)
			}
		}
		stop(survivors...)(p)
		var reports []*recovery.Report
		for _, i := range survivors {
			report, err := repair.ReadReport(p.configs[i].Dir)
			p.must(err)
			reports = append(reports, report)
		}
		plan, err := recovery.NewPlan(reports, lost, 0)
		p.must(err)
		for _, i := range survivors {
			p.must(repair.ApplyPlan(p.configs[i].Dir, plan))
		}
		start(survivors...)(p)
	}
}

func (p *patient) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// backUp is `miruvor backup`.
func (p *patient) backUp() {
	var file bytes.Buffer
	_, err := backup.Write(p.t.Context(), p.nodes[0], &file, backup.Options{})
	p.must(err)
	p.backup.file = file.Bytes()
}

// restoreAll is `miruvor restore` on all nodes, to sound and empty disks.
func (p *patient) restoreAll() {
	for i := range p.nodes {
		p.empty(i)
	}
	p.mend()
	for i := range p.nodes {
		p.restore(i, p.backup, repair.Backup{})
	}
	for i := range p.nodes {
		p.start(i)
	}
}

func (p *patient) deleteAndCompact() {
	p.command(func(ctx context.Context, n *Node) error {
		deleted, err := kv.Delete(ctx, n, kv.DeleteRequest{Range: kv.PointRange([]byte("a"))})
		if err == nil {
			_, err = n.Compact(ctx, deleted.Revision)
		}
		return err
	})
}

// disarm is `miruvor alarm disarm`.
func (p *patient) disarm() {
	p.command(func(ctx context.Context, n *Node) error {
		alarms, err := n.Alarms(ctx)
		for i := 0; err == nil && i < len(alarms); i++ {
			_, err = n.ClearAlarm(ctx, alarms[i])
		}
		return err
	})
}

func (p *patient) accuseThird() {
	_, err := p.nodes[0].RaiseAlarm(p.t.Context(), kv.Alarm{Node: 3, Kind: kv.AlarmCorrupt})
	p.must(err)
}

func (p *patient) compareAndDisarm() {
	p.awaitAll()
	p.command(func(ctx context.Context, n *Node) error {
		result, err := n.Compare(ctx, func(int, int) {})
		if len(result.Problems) > 0 {
			return fmt.Errorf("it finds %q", result.Problems)
		}
		return err
	})
	p.disarm()
}

// snapshot copies a node's directory, and writes on. revert stops the node, and gives it the copy.
func (p *patient) snapshot(i int) (revert func()) {
	old := p.copyOf(i)
	p.start(i)
	p.awaitAll()
	p.load(0, 20)
	p.awaitApplied()
	return func() {
		p.empty(i)
		p.must(os.Rename(old, p.configs[i].Dir))
	}
}

func (p *patient) revertThird() {
	p.snapshot(2)()
	p.start(2)
	p.awaitFailure(2, replica.ErrOldCopy, "miruvor rebuild")
}

// revertAll starts a cluster of two shards from snapshots of three moments.
func (p *patient) revertAll() {
	refound(3, 2, DurabilityOS)(p)
	revertThird, revertSecond := p.snapshot(2), p.snapshot(1)
	stop(0, 1, 2)(p)
	revertThird()
	revertSecond()
	start(0, 1, 2)(p)
	p.awaitFailure(1, replica.ErrOldCopy, "miruvor recover")
	p.awaitFailure(2, replica.ErrOldCopy, "miruvor recover")
}

// divergeFromThird lets two nodes go on from snapshots, and then starts the third.
func (p *patient) divergeFromThird() {
	revertFirst, revertSecond := p.snapshot(0), p.snapshot(1)
	stop(0, 1, 2)(p)
	revertFirst()
	revertSecond()
	steps(start(0, 1), awaitPut)(p)
	virtual.Wait(5 * time.Second) // in an election, the third could get the majority
	p.start(2)
	p.awaitFailure(2, replica.ErrDiverged, datadir.TwoHistoriesPage)
}

// outdateLargeCopy makes the third node need a snapshot, which does not fit beside its old copy.
func (p *patient) outdateLargeCopy() {
	stop(0, 1, 2)(p)
	bounds := replica.DefaultBounds()
	bounds.LogKeepBytes = 1
	for i := range p.configs {
		p.configs[i].hooks.bounds = bounds
	}
	steps(start(0, 1, 2), awaitPut)(p)
	p.put(0, "b", string(noise(mib)))
	steps(fillWithKeys(600*mib, 2), stop(2), awaitPut)(p)
	stored := *p.disks[2].takenBytes.Load()
	arriving := filepath.Join(p.configs[2].Dir, datadir.IngestDir, "*.sst")
	p.disks[2].takenBytes.Store(new(func() uint64 {
		if files, _ := filepath.Glob(arriving); len(files) > 0 { // their sizes lag behind
			return stored() + 1000*mib
		}
		return stored()
	}))
	p.load(0, 5)
	for _, n := range p.nodes[:2] {
		p.must(n.engine.Flush())
	}
	virtual.Wait(5 * time.Second) // they truncate their logs
	p.start(2)
}

// skipNoRoomPause lets that time pass for the third node's misfits. To wait would cost seconds.
func skipNoRoomPause(p *patient) {
	room := &p.nodes[2].snapshots.room
	room.mu.Lock()
	defer room.mu.Unlock()
	for shard, m := range room.misfits {
		m.at = m.at.Add(-5 * time.Minute)
		room.misfits[shard] = m
	}
}

// spreadLostMap gives the nodes a shard map that the system shard has not made.
func (p *patient) spreadLostMap() {
	lost := *p.nodes[0].shards.Map()
	lost.System.Epoch += 100
	for _, n := range p.nodes {
		for _, t := range n.threads.get() {
			t.mapChanged(&lost)
		}
	}
}

// abortThird is SIGQUIT: the third node sends nothing more, and its files stay as they are.
func (p *patient) abortThird() {
	p.must(p.nodes[2].transport.Close())
	virtual.Wait(time.Second)
	left := p.t.TempDir()
	p.must(os.CopyFS(left, os.DirFS(p.configs[2].Dir)))
	p.mend()
	p.kill(2)
	p.configs[2].Dir = left
}

// confineThird starts the third node behind a firewall that lets connections in, but none out.
func (p *patient) confineThird() {
	var isOpen atomic.Bool
	p.mends = append(p.mends, func() { isOpen.Store(true) })
	p.stop(2)
	dial := p.configs[2].hooks.dial
	if dial == nil { // in a build whose tests run in real time
		dial = func(ctx context.Context, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", address)
		}
	}
	p.configs[2].hooks.dial = func(ctx context.Context, address string) (net.Conn, error) {
		if !isOpen.Load() {
			return nil, syscall.EHOSTUNREACH
		}
		return dial(ctx, address)
	}
	p.start(2)
	p.confined = p.nodes[2]
}

func (p *patient) failThirdForDamage() {
	p.nodes[2].fail(kv.ErrCorrupt)
	p.awaitFailure(2, kv.ErrCorrupt, "")
}

// drainAmidMerge drains the third node, which has stopped in the middle of a merge.
func (p *patient) drainAmidMerge() {
	stop(0, 1, 2)(p)
	p.testCluster = stopThirdAmidMerge(p.t.(*testing.T))
	p.begin(func() { drain(p) })
}

// estrangeThird starts a cluster of one node at the address of the third, until it is mended.
func (p *patient) estrangeThird() {
	own := p.configs[2]
	p.mends = append(p.mends, func() { p.configs[2] = own })
	p.stop(2)
	stranger := &p.configs[2]
	stranger.Name, stranger.Dir, stranger.Cluster = "stranger", p.t.TempDir(), Cluster{}
	stranger.Listen = freeAddr(p.t) // only its address for clients is the same
	p.start(2)
	p.stranger = p.nodes[2]
}

// recoverThirdAlone makes a new cluster of the third node, while the others go on.
func (p *patient) recoverThirdAlone() {
	_, err := repair.Recover(p.configs[2].Dir)
	p.must(err)
	p.start(2)
	p.stranger = p.nodes[2]
}

// joinThird makes the first two nodes members of the cluster of the third.
func (p *patient) joinThird() { p.joinAt(2, 0, 1) }
