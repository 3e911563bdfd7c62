package main

import (
	"context"
	"maps"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

// failOver follows "When the primary is lost" in standby.md, and mostly brings it back. Sometimes
// the standby is down during the primary's last writes.
func (c *cluster) failOver() {
	c.addStandby()
	c.atOther(c.check)
	checked, isDown := c.ledgers(), c.rng.IntN(2) == 0
	if isDown {
		c.kill(c.others...)
	}
	c.write()
	c.amidWrites(func() { c.kill(c.nodes...) })
	lost := c.ledgers()
	if c.swap(); isDown {
		c.start(c.nodes...)
	}
	c.force()
	c.returnTo(c.since(checked))
	c.check()
	if c.rng.IntN(3) > 0 {
		c.switchBack(lost)
	}
	c.dropSource()
}

func (c *cluster) force() {
	c.await("a dry run", func(context.Context) error {
		_, err := c.try("promote --force --dry-run")
		return err
	})
	c.says(c.run("promote --force"), "may be lost")
}

// startStray starts a node of the primary without its disk and its peers, as a cluster of its own.
// Sometimes no other endpoint of the standby answers meanwhile.
func (c *cluster) startStray() {
	c.addStandby()
	c.atOther(c.check)
	down := pick(c.rng, [][]*node{c.nodes[:1], c.nodes})
	c.kill(down...)
	stray := c.newNode()
	defer c.kill(stray)
	stray.endpoint, stray.settings["client"] = down[0].endpoint, down[0].settings["client"]
	stray.settings["backup-to"] = c.path(stray.name + ".backups")
	c.start(stray)
	c.atOther(func() { c.awaitStatus("an endpoint of the source is not used") })
	c.wipe(stray)
	c.start(down...)
	c.awaitWell()
	c.atOther(c.awaitPromotable)
}

// startOver restores the primary from a backup. The standby keeps the later writes until a command
// moves them to a file. Sometimes the primary is lost while the standby copies it.
func (c *cluster) startOver() {
	c.addStandby()
	isLost := c.rng.IntN(2) == 0
	if isLost {
		c.backUp() // so that both copies have the same users
	}
	c.write()
	c.atOther(c.check)
	later := c.ledgers()
	c.restoreAll(c.saved.file)
	c.returnTo(c.saved.ledgers)
	c.atOther(func() {
		c.awaitStatus("promote --start-over")
		c.run("promote --start-over")
	})
	if isLost {
		c.loseAmidStartOver(later)
		return
	}
	c.awaitWell()
	c.atOther(func() {
		c.awaitKept(later)
		c.awaitPromotable()
		c.check()
	})
	c.dropOther()
}

// loseAmidStartOver expects one whole copy for each owner: the later one, or the restored one and
// a file with the later.
func (c *cluster) loseAmidStartOver(later ledgers) {
	c.swap()
	hasBegun := pick(c.rng, []func(*kv.FollowStatus) bool{
		func(f *kv.FollowStatus) bool { return f.StartedOver != "" },
		func(f *kv.FollowStatus) bool { return f.StartedOver != "" || f.TotalBytes > 0 },
	})
	c.awaitCall("a start-over", root, c.nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			for { // without a pause: the copy is small
				if status, err := client.Status(ctx); err != nil || hasBegun(status.Follow) {
					return err
				}
			}
		})
	c.kill(c.others...)
	c.force()
	replaced := maps.Clone(later)
	for _, o := range c.owners {
		c.awaitCall("the keys of "+o.tenant, o.caller(), c.nodes,
			func(ctx context.Context, client *httpclient.Client) error {
				got, err := read(ctx, client, kv.RangeRequest{Range: o.keys()})
				if err == nil && later[o].allows(got) == nil {
					o.ledger = later[o]
					delete(replaced, o)
				}
				return err
			})
	}
	c.awaitKept(replaced)
	c.dropSource()
}
