package main

import (
	"fmt"
	"slices"
)

// restoreTenant follows tenant-backup.md.
func (c *cluster) restoreTenant() {
	for _, o := range c.someTenants() {
		b := c.backupOf(o)
		line := fmt.Sprintf("tenant restore %s %s", o.tenant, b.file)
		if b.cluster != c.clusterID() { // the file may not show that this cluster comes from it
			line += " --from-tenant " + o.tenant
		}
		c.replaceData(o, b.ledgers[o], line)
	}
}

func (c *cluster) restoreTenantCarelessly() {
	for _, o := range c.someTenants() {
		other, own := c.neighbour(o), c.backupOf(o).file
		c.refuses("tenant restore %s %s", o.tenant, c.backUpTenant(other).file)
		c.refuses("tenant restore %s %s", o.tenant, c.cutShort(c.backUpTenant(o).file))
		c.refuses("tenant restore %s %s --tenant %s", o.tenant, own, other.tenant)
		c.refuses("tenant restore %s %s --from-tenant gone", o.tenant, own)
	}
}

// rewind follows tenant-backup.md, to a revision or a time.
func (c *cluster) rewind() {
	for _, o := range c.someTenants() {
		c.write()
		to, past := fmt.Sprint(int64(o.revision)), slices.Clone(o.ledger)
		if c.rng.IntN(2) == 0 && !c.upgrading() { // a restart may lose the last times
			to = c.awaitTime(o)
		}
		c.write()
		c.replaceData(o, past, fmt.Sprintf("tenant rewind %s --to %s", o.tenant, to))
	}
}

func (c *cluster) rewindCarelessly() {
	for _, o := range c.someTenants() {
		to := o.revision
		c.write()
		c.refuses("tenant rewind %s --to %d --tenant %s", o.tenant, to, c.neighbour(o).tenant)
		c.refuses("tenant rewind %s --to %d", o.tenant, farRevision)
		c.refuses("tenant rewind %s --to 24h", o.tenant)
	}
}

// replaceData runs a command that gives a tenant its past back. The owner's writes during the
// command may be on either side of that.
func (c *cluster) replaceData(o *owner, past ledger, line string) {
	before := c.runOnline(line)
	o.ledger = slices.Concat(past, o.ledger[len(before[o]):].doubted())
}

// runOnline runs a command amid writes, and returns the ledgers from before.
func (c *cluster) runOnline(line string, idle ...*owner) ledgers {
	before := c.ledgers()
	c.amidWrites(func() { c.run("%s", line) }, idle...)
	return before
}

// claim follows "Divide a shared store" in tenants.md. As in Kamaji's migration, root writes the
// first keys.
func (c *cluster) claim() {
	o := c.addPrefixOwner()
	c.writeTo(c.nodes, root, o)
	c.amidWrites(func() { c.permit(o.user, o.prefix+" --prefix") })
	c.amidWrites(func() {
		if !c.has(prefixTenants) {
			c.run("tenant create %s --prefix %s", o.tenant, o.prefix)
		}
		c.awaitTenant(o)
	})
}

func (c *cluster) claimCarelessly() {
	c.refuses("tenant create stray --prefix a/") // its user has other keys too
	for _, o := range c.someTenants() {
		c.refuses("tenant create %s --prefix a/", o.tenant)
		if o.prefix != "" {
			c.refuses("tenant create stray --prefix %s", o.prefix)
			c.refuses("tenant create stray --prefix /")
		}
	}
}
