package backup

import (
	"cmp"
	"io"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// Load reads and verifies a whole backup, and returns the keys and leases of one tenant. If the
// backup has users, choose gets them and names the tenant. Without users, as in a tenant's own
// backup, Load takes all keys. The summary's Owner describes the tenant, if the file does.
//
// It returns the errors of Read and of choose, and NoTenant. progress is as in a Sink. The caller
// closes the table.
func Load(
	name string, src io.Reader, temp versions.Temp, choose func(*auth.Tables) (string, error),
	progress func(bytes int64),
) (*versions.Table, Summary, error) {
	// table is nil while the file has shown no valid section of the tenant.
	var table *versions.Table
	drop := func() {
		if table != nil {
			table.Close()
			table = nil
		}
	}
	var header Header
	var owner *auth.TenantSettings
	var listed auth.Tenant
	wanted := auth.DefaultTenant
	sum, err := Read(name, src, Sink{
		Progress: progress,
		Begin: func(h Header) error {
			header, table = h, versions.NewTable(temp, h.Revision)
			return nil
		},
		// The users come before all keys, and the default tenant's keys before those of the others.
		Users: func(t *auth.Tables) (err error) {
			if wanted, err = choose(t); wanted != auth.DefaultTenant {
				listed, _ = t.Tenant(wanted) // a tenant that is not listed has no section either
				drop()
			}
			return err
		},
		Key:   func(k *kv.KeyValue) error { return addTo(table, (*versions.Table).Add, k) },
		Lease: func(l *kv.Lease) error { return addTo(table, (*versions.Table).AddLease, l) },
		Tenant: func(t Tenant) Sink {
			if t.Name != wanted {
				return Sink{}
			}
			table = versions.NewTable(temp, t.Revision)
			owner = auth.SettingsOf(&listed, header.Cluster, t.QuotaBytes)
			return Sink{Key: table.Add, Lease: table.AddLease, Void: drop}
		},
	})
	if err == nil && table == nil {
		err = NoTenant(name, wanted)
	}
	if err != nil {
		drop()
	}
	sum.Owner = cmp.Or(owner, sum.Owner)
	return table, sum, err
}

// addTo adds a record of the default tenant to a table, unless that is nil.
func addTo[R any](table *versions.Table, add func(*versions.Table, R) error, record R) error {
	if table == nil {
		return nil
	}
	return add(table, record)
}
