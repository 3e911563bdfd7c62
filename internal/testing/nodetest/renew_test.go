package nodetest

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// renew stops or kills one node after the other, deletes its directory, and restarts it
// with its settings changed by change. The node gets all data from the others.
func (c *cluster) renew(change func(*process)) {
	c.t.Helper()
	for i, p := range c.processes {
		if i%2 == 0 {
			c.kill(i)
		} else {
			c.terminate(i)
		}
		if err := os.RemoveAll(p.dir); err != nil {
			c.t.Fatal(err)
		}
		change(p)
		c.start(i)
		await(c.t, p.name+" to answer /readyz", p.askReady)
	}
}

// askReady returns an error unless /readyz is 200.
func (p *process) askReady(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+p.endpoint+"/readyz", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, text)
	}
	return err
}

// TestRenewalAfterSplits: each node is emptied as soon as the one before is ready. The first map
// of such a node lacks the shards that splits have made, and their copies take seconds.
func TestRenewalAfterSplits(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Setenv("MIRUVOR_SNAPSHOT_RATE", "1MiB")
	c := startCluster(t)
	values := map[string][]byte{}
	for _, key := range []string{"b", "c", "d"} {
		if out, err := c.command("shard", "split", key, "--wait"); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		values[key] = make([]byte, 1<<20)
		_, _ = rand.Read(values[key])
		req := kv.PutRequest{Key: []byte(key), Value: values[key]}
		if _, err := kv.Put(t.Context(), c.client, req); err != nil {
			t.Fatal(err)
		}
	}
	l := startLoad(c)
	c.renew(func(*process) {})
	for key, value := range values {
		got, err := c.client.Range(t.Context(), kv.RangeRequest{Range: kv.PointRange([]byte(key))})
		if err != nil || len(got.KVs) != 1 || !bytes.Equal(got.KVs[0].Value, value) {
			t.Fatalf("%q is lost: %v", key, err)
		}
	}
	l.verify()
}

// TestMemoryDurability kills, stops and restarts nodes that keep nothing on disk, one
// after the other, under load: no answered write may be lost. Then it kills a majority.
func TestMemoryDurability(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Setenv("MIRUVOR_DURABILITY", "memory")
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	c.renew(func(*process) {})
	l.verify()
	c.loseMajority()
	for i, p := range c.processes {
		c.terminate(i)
		if _, err := os.Stat(p.dir); !os.IsNotExist(err) {
			t.Errorf("%s made a directory: %v", p.name, err)
		}
	}
}

// loseMajority kills two nodes that keep nothing on disk, and starts them again. No node
// may serve then, since answered writes could be missing. Once all nodes were stopped at
// the same time, they are an empty cluster.
func (c *cluster) loseMajority() {
	c.t.Helper()
	await(c.t, "a put", func(context.Context) error {
		_, err := c.command("put", "kept", "until now")
		return err
	})
	c.kill(0)
	c.kill(1)
	c.start(0)
	c.start(1)
	await(c.t, "status to tell the way out", func(context.Context) error {
		out, _ := c.command("status")
		if !strings.Contains(strings.Join(strings.Fields(out), " "), "stop all nodes") {
			return errors.New(out)
		}
		return nil
	})
	// Two seconds are enough for an election.
	if out, err := c.command("put", "kept", "anew", "--timeout", "2s"); err == nil {
		c.t.Errorf("two empty nodes of three took a write: %s", out)
	}
	for i := range c.processes {
		c.kill(i)
	}
	for i := range c.processes {
		c.start(i)
	}
	c.awaitReady(0, 1, 2)
	await(c.t, "an empty cluster", func(context.Context) error {
		if out, _ := c.command("get", "kept"); !strings.Contains(out, "there is no key") {
			return errors.New(out)
		}
		return nil
	})
}

// A node without a disk would forget that it was removed. So its process stays, where a service
// manager would start another one, which would join.
func TestRemovedMemoryNodeWaitsForSignal(t *testing.T) {
	t.Parallel()
	const inMemory = "MIRUVOR_DURABILITY=memory"
	c, probes := planCluster(t, ""), freeAddr(t)
	for _, p := range c.processes {
		p.env = []string{inMemory}
	}
	c.startAll()
	c.join(inMemory, "MIRUVOR_METRICS="+probes)
	if out, err := c.command("node", "remove", "n4", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	await(t, "the node to say that it waits", func(context.Context) error {
		if !strings.Contains(c.outputs(), "n4 is removed: it waits for a signal") {
			return errors.New("it has not")
		}
		return nil
	})
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503} {
		await(t, path, func(context.Context) error {
			resp, err := http.Get("http://" + probes + path)
			if err == nil && resp.Body.Close() == nil && resp.StatusCode != want {
				err = errors.New(resp.Status)
			}
			return err
		})
	}
	c.terminate(3)
}
