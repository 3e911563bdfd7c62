package etcdfile

import (
	"cmp"
	"io"
	"os"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// FromBackup writes one tenant of a backup to an empty file, as a snapshot without users. That is
// compacted at the revision after the tenant's. From a backup without users, such as a tenant's
// own, it takes all keys. It returns their revision. name is for errors.
func FromBackup(
	name string, src io.Reader, tenant string, file *os.File, opts Options,
) (kv.Revision, error) {
	var entry auth.Tenant
	var cluster kv.ClusterID
	c := &converter{writer: newWriter(file, opts), sorter: filesort.New(opts.Temp)}
	defer func() { c.sorter.Close() }()
	to := c.sink()
	to.Begin = func(h backup.Header) error {
		c.found.Revision, cluster = h.Revision, h.Cluster
		return nil
	}
	to.Users = func(t *auth.Tables) error {
		entry, _ = t.Tenant(tenant) // without one it has no section either
		if tenant != auth.DefaultTenant {
			c.reset()
		}
		return nil
	}
	to.Tenant = func(t backup.Tenant) backup.Sink {
		if t.Name != tenant {
			return backup.Sink{}
		}
		c.found = t
		c.opts.Owner = auth.SettingsOf(&entry, cluster, t.QuotaBytes)
		return c.sink()
	}
	sum, err := backup.Read(name, src, to)
	if err != nil {
		return 0, err
	}
	c.opts.Owner = cmp.Or(c.opts.Owner, sum.Owner)
	if c.found.Revision == 0 {
		return 0, backup.NoTenant(name, tenant)
	}
	return c.found.Revision, c.write(file)
}

type converter struct {
	*writer
	// found is the section that sorter and leases have. While it is zero, records are skipped.
	found  backup.Tenant
	sorter *filesort.Sorter
	leases []kv.Lease
}

func (c *converter) sink() backup.Sink {
	return backup.Sink{
		Void: c.reset,
		Key: func(k *kv.KeyValue) error {
			if c.found.Revision == 0 {
				return nil
			}
			return c.sort(c.sorter, k)
		},
		Lease: func(l *kv.Lease) error {
			if c.found.Revision != 0 {
				c.leases = append(c.leases, *l)
			}
			return nil
		},
	}
}

func (c *converter) reset() {
	c.sorter.Close()
	c.found, c.sorter, c.leases = backup.Tenant{}, filesort.New(c.opts.Temp), nil
}

func (c *converter) write(file *os.File) error {
	c.summary.Compacted = c.found.Revision + 1
	if err := c.out.Begin(bucketKeys); err != nil {
		return err
	}
	if err := c.addSorted(c.sorter); err != nil {
		return err
	}
	b := &bucketWriter{to: c.out}
	b.begin(bucketLeases)
	for i := range c.leases {
		c.addLease(b, &c.leases[i])
	}
	if err := c.finish(b); err != nil {
		return err
	}
	return c.seal(file)
}
