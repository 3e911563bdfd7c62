package main

import (
	"fmt"
	"slices"
)

// importKeys follows import.md, into each kind of tenant.
func (c *cluster) importKeys() {
	for _, o := range append(c.someTenants(), c.owners[0]) {
		pick(c.rng, []func(*owner){c.importFile, c.importRunning})(o)
	}
}

// importFile overwrites an owner's keys, while the others write.
func (c *cluster) importFile(o *owner) {
	b := c.backupOf(o)
	c.runOnline(fmt.Sprintf("import %s --tenant %s --overwrite --verify", b.file, o.tenant), o)
	o.ledger = slices.Clone(b.ledgers[o])
}

// importRunning adds a prefix from a server with etcd's API, while the owner writes beside it.
func (c *cluster) importRunning(o *owner) {
	source := &cluster{shell: c.shell, nodes: []*node{c.newPlainNode()}}
	defer c.wipe(source.nodes...)
	c.start(source.nodes...)
	source.awaitReady(source.nodes...)
	there := c.newOwner(o.tenant, "", c.newName(o.prefix+"imported")+"/")
	source.writeTo(source.nodes, caller{}, there)
	c.runOnline(fmt.Sprintf("import --from %s --tenant %s --prefix %s --verify",
		source.nodes[0].endpoint, o.tenant, there.prefix))
	o.ledger = append(o.ledger, there.ledger...)
}

func (c *cluster) importCarelessly() {
	for _, o := range append(c.someTenants(), c.owners[0]) {
		file := c.backupOf(o).file
		c.refuses("import %s --tenant %s", file, o.tenant)
		c.refuses("import %s --tenant %s --overwrite", c.cutShort(file), o.tenant)
		c.run("import %s --tenant %s --overwrite --dry-run", file, o.tenant)
		if c.has(anyTenants) {
			other := c.backUpTenant(c.neighbour(o))
			c.refuses("import %s --tenant %s --overwrite", other.file, o.tenant)
		}
	}
}
