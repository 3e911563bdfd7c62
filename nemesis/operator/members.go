package main

import "os"

// upgrade follows upgrade.md. Without an older release it is a rolling restart.
func (c *cluster) upgrade() {
	c.backUp()
	c.amidWrites(func() {
		for _, n := range c.nodes {
			c.restart(n)
		}
	})
}

// finishUpgrade restarts the nodes that still run the older release.
func (c *cluster) finishUpgrade() {
	for _, n := range c.nodes {
		if n.program == c.older {
			c.amidWrites(func() { c.restart(n) })
		}
	}
}

// whileStopped calls f with a node that it stops for that time.
func (c *cluster) whileStopped(f func(*node)) {
	n := c.nodes[0]
	c.amidWrites(func() {
		c.stop(n)
		f(n)
		c.start(n)
		c.awaitWell()
	})
}

// rebuild follows rebuild.md.
func (c *cluster) rebuild() {
	n := pick(c.rng, c.nodes)
	c.amidWrites(func() {
		c.stop(n)
		c.run("check %s", n.name)
		c.run("rebuild %s", n.name)
		c.start(n)
		c.awaitReady(n)
		c.awaitWell()
		c.must(os.RemoveAll(c.path(n.name + ".aside")))
	})
}

func (c *cluster) rebuildCarelessly() {
	c.whileStopped(func(n *node) {
		c.refuses("rebuild %s", without(c.nodes, n)[0].name)
		c.refuses("rebuild %s --tenant shop", n.name)
		c.refuses("rebuild %s --undo", n.name)
		c.run("rebuild %s", n.name) // the wrong node
		c.run("rebuild %s.aside --undo", n.name)
	})
}

// replace follows replace.md, under the same name or a new one.
func (c *cluster) replace() {
	lost := pick(c.rng, c.nodes)
	others := without(c.nodes, lost)
	c.amidWrites(func() {
		c.wipe(lost)
		if c.rng.IntN(2) == 0 {
			c.join(others[0], lost)
		} else {
			n := c.newNode()
			c.nodes = append([]*node{n}, others...)
			c.join(others[0], n)
			c.run("node replace %s %s --wait", lost.name, n.name)
		}
		c.awaitWell()
	})
}

func (c *cluster) replaceCarelessly() {
	old := c.nodes[0].name
	c.refuses("node replace %s %s --tenant shop", old, c.nodes[1].name)
	c.refuses("node replace %s %[1]s", old)
	c.refuses("node replace %s absent", old)
	c.awaitWell()
}
