package nodetest

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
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
		c.awaitReady(i)
	}
}

// TestMemoryDurability kills, stops and restarts nodes that keep nothing on disk, one
// after the other, under load: no answered write may be lost. Then it kills a majority.
func TestMemoryDurability(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about 15 s")
	}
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
