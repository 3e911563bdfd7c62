package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/kv"
)

// backup is a file, and what it has of each owner.
type backup struct {
	file    string
	cluster kv.ClusterID
	ledgers ledgers
}

// backUp follows backup.md.
func (c *cluster) backUp() { c.saved = c.backUpWith("") }

func (c *cluster) backUpTenant(o *owner) backup { return c.backUpWith("--tenant " + o.tenant) }

func (c *cluster) backUpWith(flags string) backup {
	file, before := c.newName("b")+".backup", c.ledgers()
	c.amidWrites(func() { c.run("backup %s %s", file, flags) })
	c.run("check %s", file)
	return backup{file, c.clusterID(), c.since(before)}
}

func (c *cluster) clusterID() (id kv.ClusterID) {
	c.awaitCall("the cluster's ID", root, c.nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			status, err := client.Status(ctx)
			id = status.Cluster
			return err
		})
	return id
}

// backupOf returns the cluster's last backup or a new one of the tenant. Either lacks some writes.
func (c *cluster) backupOf(o *owner) backup {
	b := c.saved
	if c.rng.IntN(2) == 0 || b.ledgers[o] == nil {
		b = c.backUpTenant(o)
	}
	c.write()
	return b
}

func (c *cluster) backUpCarelessly() {
	c.refuses("check %s", c.cutShort(c.saved.file))
	c.refuses("backup %s", c.saved.file)
	c.refuses("backup far.backup --revision %d", farRevision)
	c.refuses("check far.backup")
	for _, o := range c.someTenants() {
		c.says(c.run("check %s", c.backUpTenant(o).file), fmt.Sprintf("tenant %q", o.tenant))
	}
}

// farRevision is in the future of every cluster here.
const farRevision int64 = 1 << 50

// restore follows restore.md, with a backup that may be several procedures old.
func (c *cluster) restore() {
	c.restoreFrom(c.saved.file)
	c.returnTo(c.saved.ledgers)
}

// restoreFrom restores all nodes, or one that the others join.
func (c *cluster) restoreFrom(source string) {
	if c.rng.IntN(2) == 0 {
		c.restoreAll(source)
	} else {
		c.wipe(c.nodes...)
		for _, n := range c.nodes {
			delete(n.settings, "initial-cluster")
		}
		first := c.nodes[0]
		c.run("restore %s --config %s --join= --initial-cluster-state new", source,
			c.configure(first))
		c.start(first)
		c.join(first, c.nodes[1:]...)
	}
	c.awaitWell()
}

func (c *cluster) restoreAll(source string) (out string) {
	c.wipe(c.nodes...)
	c.listFounders()
	for _, n := range c.nodes {
		out = c.run("restore %s --config %s", source, c.configure(n))
	}
	c.start(c.nodes...)
	return out
}

func (c *cluster) restoreCarelessly() {
	c.refusesRestore(c.cutShort(c.saved.file))
	c.whileStopped(func(n *node) {
		c.refuses("restore %s --config %s", c.saved.file, c.configure(n))
		c.run("restore %s --config %s --if-empty", c.saved.file, c.configure(n))
	})
	c.check()
	if c.has(anyTenants) {
		c.says(c.restoreAll(c.saved.file+" --without-users"), "authentication is disabled")
		c.returnTo(c.saved.ledgers)
		c.checkApart(caller{}, c.owners)
		for _, o := range c.owners {
			c.checkApart(o.caller(), without(c.owners, o))
		}
		c.restore()
	}
}

// refusesRestore expects that no directory is made from a source.
func (c *cluster) refusesRestore(source string) {
	dir := c.newName("refused")
	c.refuses("restore %s --data %s", source, dir)
	if files, _ := os.ReadDir(c.path(dir)); len(files) > 0 {
		c.failf("a refused restore has left files in %s", dir)
	}
}

// restoreAt follows undo.md. Sometimes it restores single tenants first, by tenant-backup.md.
func (c *cluster) restoreAt() {
	at, past := c.archivedTime()
	if c.rng.IntN(2) == 0 {
		for _, o := range c.someTenants() {
			line := fmt.Sprintf("tenant restore %s %s --at %s", o.tenant, archiveName, at)
			c.replaceData(o, past[o], line)
		}
		c.check()
	}
	c.restoreFrom(archiveName + " --at " + at)
	c.returnTo(past)
}

// archivedTime returns a time between two scheduled backups, and the ledgers of then. With users,
// that is just after a change of tenants.
func (c *cluster) archivedTime() (string, ledgers) {
	c.awaitScheduled()
	if c.has(users) {
		pick(c.rng, []func(){c.claim, c.renewShards})()
	}
	c.write()
	at, past := c.awaitTime(c.owners...), c.ledgers()
	c.write()
	c.amidWrites(func() {
		c.awaitScheduled()
		c.awaitScheduled() // by now the changes up to the one before are stored
	})
	return at, past
}

func (c *cluster) restoreAtCarelessly() {
	c.refusesRestore(c.saved.file + " --at " + time.Now().Format(time.RFC3339))
	c.awaitScheduled()
	c.refusesRestore(archiveName + " --at " + time.Now().AddDate(0, 0, -1).Format(time.RFC3339))
	c.refusesRestore(fmt.Sprint(archiveName, " --revision ", farRevision))
}

// awaitScheduled waits for a scheduled backup that begins after the call. It deletes those of the
// clusters that this one was made from.
func (c *cluster) awaitScheduled() {
	begin := time.Now()
	folder, err := archive.New(c.path(archiveName))
	c.must(err)
	c.await("a scheduled backup", func(ctx context.Context) error {
		files, err := folder.List(ctx)
		i := slices.IndexFunc(files, func(f archive.File) bool { return f.Time.After(begin) })
		if i < 0 {
			return errors.Join(err, errors.New("there is no new one"))
		}
		for _, f := range files {
			if f.Owner != files[i].Owner || f.History != files[i].History {
				c.must(folder.Remove(ctx, f.Name))
			}
		}
		return nil
	})
}

// awaitTime returns a time by which the cluster knows that these owners' writes were made.
func (c *cluster) awaitTime(owners ...*owner) string {
	now := func() string { return time.Now().Format(time.RFC3339Nano) }
	for _, o := range owners {
		c.awaitCall("the time of a write of "+o.tenant, caller{root.user, o.tenant}, c.nodes,
			func(ctx context.Context, client *httpclient.Client) error {
				m, err := client.RevisionAt(ctx, kv.Range{}, now())
				if err == nil && m.Revision < o.revision {
					return fmt.Errorf("%v is before %d", m, o.revision)
				}
				return err
			})
	}
	return now()
}
