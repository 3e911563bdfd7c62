package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestPowerLoss runs a node on the real engine and the real log under load, and cuts
// the power at a random write or sync, again and again. The disk must then pass every
// check, and have every answered write.
func TestPowerLoss(t *testing.T) {
	t.Parallel()
	for seed := range uint64(tries(powerSeeds)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			run := newPowerRun(t, seed, DurabilitySync)
			for range 4 {
				if err := run.cycle(); err != nil {
					t.Fatalf("seed %d, crash %d: %v", seed, run.crashes, err)
				}
			}
			t.Logf("%d crashes, %d writes answered", run.crashes, run.answered.Load())
		})
	}
}

// tries returns how many of some crashes to try: a third in the quick suite.
func tries(all int) int { return suite.Size(all/3, all) }

// TestPowerLossIsSeen runs with a durability that answers without a sync, to show that
// the test above would notice the lost writes.
func TestPowerLossIsSeen(t *testing.T) {
	suite.SkipIfQuick(t)
	run := newPowerRun(t, 1, DurabilityOS)
	for range 40 {
		if err := run.cycle(); err != nil {
			t.Logf("after %d crashes: %v", run.crashes, err)
			return
		}
	}
	t.Errorf("nothing was lost in %d crashes", run.crashes)
}

const (
	powerDir     = "/data/n1"
	powerWriters = 8
	powerKeys    = 5
	powerSeeds   = 6
)

// powerRun is a node's life on one disk through several crashes.
type powerRun struct {
	t   *testing.T
	rng *rand.Rand
	// durability is the node's; only DurabilitySync survives a power loss.
	durability Durability
	disk       *vfs.MemFS
	crashes    int
	answered   atomic.Int64

	mu sync.Mutex
	// refused is the last error of a write.
	refused error
	// begun and acked are, for each key, the last number that was sent and the last
	// that was answered.
	begun, acked [powerWriters * powerKeys]uint64
}

func newPowerRun(t *testing.T, seed uint64, d Durability) *powerRun {
	return &powerRun{
		t: t, rng: rand.New(rand.NewPCG(seed, 0)), durability: d, disk: vfs.NewCrashableMem(),
	}
}

// crash is a disk after a power loss, with the writes that were answered before.
type crash struct {
	disk  *vfs.MemFS
	acked [powerWriters * powerKeys]uint64
}

// cycle checks the disk, starts a node on it, compares, writes, and crashes.
func (r *powerRun) cycle() error {
	if err := r.check(); err != nil {
		return err
	}
	left, fs := r.fuse(r.rng.IntN(400))
	n, err := Start(r.config(fs))
	if err != nil {
		return err
	}
	defer func() { _ = n.Stop(context.Background()) }()
	if err := becomeReady(r.t.Context(), n); err != nil {
		return err
	}
	if err := r.compare(n); err != nil {
		return err
	}
	c, err := r.load(n, left)
	if err != nil {
		return err
	}
	r.crashes++
	r.disk, r.acked = c.disk, c.acked
	return nil
}

// check checks the disk. One that lost its power early may hold no node yet.
func (r *powerRun) check() error {
	problems, err := repair.CheckFS(r.disk, powerDir, nil)
	if errors.Is(err, kv.ErrInvalid) && r.answered.Load() == 0 {
		return nil
	}
	if err != nil || len(problems) > 0 {
		return fmt.Errorf("check: %v, %w", problems, err)
	}
	return nil
}

func (r *powerRun) config(fs vfs.FS) Config {
	bounds := replica.DefaultBounds()
	bounds.LogKeepEntries, bounds.LogKeepBytes = 10, 1<<10
	return Config{
		Name: "n1", Dir: powerDir, Listen: "127.0.0.1:0", Cluster: Cluster{Shards: 3},
		Durability: r.durability,
		hooks: testHooks{
			fs: fs, bounds: bounds, memtableBytes: 256 << 10, segmentBytes: 128 << 10,
		},
	}
}

// fuse returns the disk with a power loss before the write or sync after skip others.
// The node continues after it, but its changes don't count.
func (r *powerRun) fuse(skip int) (<-chan crash, vfs.FS) {
	blown := make(chan crash, 1)
	rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
	var count atomic.Int64
	return blown, errorfs.Wrap(r.disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		writes := op.Kind.ReadOrWrite() == errorfs.OpIsWrite
		if writes && count.Add(1) == int64(skip)+1 {
			r.mu.Lock()
			c := crash{acked: r.acked}
			r.mu.Unlock()
			c.disk = r.disk.CrashClone(vfs.CrashCloneCfg{
				UnsyncedDataPercent: []int{0, 30, 70, 100}[rng.IntN(4)], RNG: rng,
			})
			blown <- c
		}
		return nil
	}))
}

// load writes until the power is lost.
func (r *powerRun) load(n *Node, lost <-chan crash) (crash, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var writers sync.WaitGroup
	for i := range powerWriters {
		seed := r.rng.Uint64()
		writers.Go(func() { r.write(ctx, n, i, rand.New(rand.NewPCG(seed, 1))) })
	}
	var c crash
	var err error
	select {
	case c = <-lost:
	case err = <-n.Failed():
	case <-time.After(2 * patience):
		answered := r.answered.Load()
		<-time.After(time.Second)
		err = fmt.Errorf("%w: %d writes answered within the last second, last error: %w",
			errStuck, r.answered.Load()-answered, r.lastRefused())
	}
	cancel()
	writers.Wait()
	return c, err
}

// errStuck says that a node neither reached its end nor failed.
var errStuck = errors.New("the node neither lost its power nor failed")

func (r *powerRun) lastRefused() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.refused
}

// write puts ever higher numbers to some keys of its own.
func (r *powerRun) write(ctx context.Context, n *Node, writer int, rng *rand.Rand) {
	for ctx.Err() == nil {
		slot := writer*powerKeys + rng.IntN(powerKeys)
		r.mu.Lock()
		r.begun[slot]++
		number := r.begun[slot]
		r.mu.Unlock()
		value := binary.BigEndian.AppendUint64(nil, number)
		value = append(value, strings.Repeat("x", rng.IntN(3000))...)
		_, err := kv.Put(ctx, n, kv.PutRequest{Key: powerKey(slot), Value: value})
		if err != nil { // the write may or may not exist
			r.mu.Lock()
			r.refused = err
			r.mu.Unlock()
			<-time.After(time.Millisecond)
			continue
		}
		r.answered.Add(1)
		r.mu.Lock()
		r.acked[slot] = number
		r.mu.Unlock()
	}
}

// powerKey spreads the keys over the shards.
func powerKey(slot int) []byte { return []byte{byte(slot * 29), byte(slot)} }

// errLost says that a key does not have the value that it must.
var errLost = errors.New("what was answered is lost")

// compare checks that every key has an answered value. A value that was read must stay,
// so it counts as answered from then on.
func (r *powerRun) compare(n *Node) error {
	for slot := range r.acked {
		resp, err := n.Range(r.t.Context(), kv.RangeRequest{Range: kv.PointRange(powerKey(slot))})
		if err != nil {
			return fmt.Errorf("read of key %d: %w", slot, err)
		}
		number := uint64(0)
		if len(resp.KVs) > 0 {
			number = binary.BigEndian.Uint64(resp.KVs[0].Value)
		}
		if number < r.acked[slot] || number > r.begun[slot] {
			return fmt.Errorf("%w: key %d holds number %d: %d was answered, %d was sent last",
				errLost, slot, number, r.acked[slot], r.begun[slot])
		}
		r.acked[slot] = number
	}
	return nil
}
