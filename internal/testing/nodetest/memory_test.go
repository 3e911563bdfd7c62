package nodetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// memoryLimit is the limit that package cli sets in a container of containerBytes.
const (
	containerBytes = 1 << 30
	memoryLimit    = "GOMEMLIMIT=768MiB"
)

// TestMemoryOfContainer puts the loads on a cluster that need the most memory. No node
// may come near the limit of its container, where it would be killed.
func TestMemoryOfContainer(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Setenv("GOMEMLIMIT", strings.TrimPrefix(memoryLimit, "GOMEMLIMIT="))
	c := startCluster(t)
	for _, load := range []struct {
		name string
		run  func(ctx context.Context, c *cluster)
	}{
		{"long values are put and listed", longValues},
		{"lists of many keys", manyKeys},
		{"many watches", manyWatches},
		{"a node gets a copy", copyToNewNode},
		{"compaction", compactAll},
		{"all start again", startAgain},
	} {
		begin := time.Now()
		load.run(t.Context(), c)
		for _, p := range c.processes {
			peak := peakBytes(t, p)
			t.Logf("%s, %v: %s had up to %d MiB", load.name, time.Since(begin).Round(time.Second),
				p.name, peak>>20)
			if peak > containerBytes*9/10 {
				t.Errorf("%s: %s took %d bytes of %d", load.name, p.name, peak, containerBytes)
			}
			if err := os.WriteFile(procFile(p, "clear_refs"), []byte("5"), 0); err != nil {
				t.Log(err)
			}
		}
	}
}

func procFile(p *process, name string) string {
	return fmt.Sprintf("/proc/%d/%s", p.PID(), name)
}

// peakBytes returns the peak memory of a process.
func peakBytes(t *testing.T, p *process) int64 {
	t.Helper()
	status, err := os.ReadFile(procFile(p, "status"))
	if err != nil {
		t.Skip(err)
	}
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	kib, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return kib << 10
}

func (c *cluster) etcdClient() *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: c.endpoints(), Logger: zap.NewNop(),
	})
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// together runs clients that each do something n times, and counts the errors.
func (c *cluster) together(clients, n int, do func(client *clientv3.Client, i int) error) {
	c.t.Helper()
	var running sync.WaitGroup
	var mu sync.Mutex
	failed := map[string]int{}
	for i := range clients {
		client := c.etcdClient()
		running.Go(func() {
			for j := range n {
				if err := do(client, i*n+j); err != nil {
					mu.Lock()
					failed[err.Error()]++
					mu.Unlock()
				}
			}
			_ = client.Close()
		})
	}
	running.Wait()
	for text, n := range failed {
		c.t.Logf("%d times %s", n, text)
	}
}

// longValues makes clients list 100 MiB at the same time, each in one message.
func longValues(ctx context.Context, c *cluster) {
	value := strings.Repeat("v", 1<<20)
	c.together(10, 10, func(client *clientv3.Client, i int) error {
		for ctx.Err() == nil {
			if _, err := client.Put(ctx, fmt.Sprintf("long/%d", i), value); err == nil {
				break // otherwise the disk is slow
			}
		}
		return ctx.Err()
	})
	c.together(12, 1, func(client *clientv3.Client, _ int) error {
		_, err := client.Get(ctx, "long/", clientv3.WithPrefix())
		return err
	})
}

func manyKeys(ctx context.Context, c *cluster) {
	value := strings.Repeat("v", 300)
	c.together(64, 10, func(client *clientv3.Client, i int) error {
		ops := make([]clientv3.Op, 100)
		for j := range ops {
			ops[j] = clientv3.OpPut(fmt.Sprintf("short/%d/%d", i, j), value)
		}
		_, err := client.Txn(ctx).Then(ops...).Commit()
		return err
	})
	c.together(48, 1, func(client *clientv3.Client, _ int) error {
		_, err := client.Get(ctx, "short/", clientv3.WithPrefix())
		return err
	})
}

func manyWatches(ctx context.Context, c *cluster) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	value := strings.Repeat("v", 10_000)
	for range 50 {
		client := c.etcdClient()
		for range 20 {
			_ = client.Watch(ctx, "watched/", clientv3.WithPrefix(), clientv3.WithPrevKV())
		}
	}
	c.together(64, 20, func(client *clientv3.Client, _ int) error {
		_, err := client.Put(ctx, fmt.Sprintf("watched/%d", rand.IntN(100)), value)
		return err
	})
}

func copyToNewNode(_ context.Context, c *cluster) {
	c.kill(2)
	if err := os.RemoveAll(c.processes[2].dir); err != nil {
		c.t.Fatal(err)
	}
	c.start(2)
	c.awaitReady(2)
}

func compactAll(ctx context.Context, c *cluster) {
	client := c.etcdClient()
	at, err := client.Put(ctx, "last", "")
	if err == nil {
		_, err = client.Compact(ctx, at.Header.GetRevision(), clientv3.WithCompactPhysical())
	}
	if err != nil {
		c.t.Error(err)
	}
}

func startAgain(_ context.Context, c *cluster) {
	for i := range c.processes {
		c.kill(i)
	}
	for i := range c.processes {
		c.start(i)
	}
	c.awaitReady(0, 1, 2)
}
