package online

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/timeline"
	"github.com/miruvor/miruvor/internal/versions"
)

const sourceName = "the backup"

// Source is the verified data for a tenant. The caller closes it.
type Source struct {
	// old is the tenant to replace. It has only a name if there is none.
	old auth.Tenant
	// saved is zero for a rewind, and if the file is nameless: it does not say whose it is.
	saved    auth.TenantSettings
	nameless bool
	// former is set if that is another tenant of the same name and cluster.
	former kv.TenantID
	// keys has what the tenant gets.
	keys versions.Source
	// header is zero for a snapshot of etcd, and for a rewind it has only the time.
	header backup.Header
}

// Close deletes the temporary file.
func (src *Source) Close() { src.keys.Close() }

// Load reads a backup or an etcd snapshot, for the tenant of a name. It takes the keys of the
// tenant from, by default that of the same name, and refuses another's. It needs the role root.
func (s *Service) Load(ctx context.Context, name, from string, data io.Reader) (*Source, error) {
	old, err := s.tenant(ctx, name)
	if errors.Is(err, kv.ErrTenantNotFound) {
		old.Name, err = name, nil
	}
	if err != nil {
		return nil, err
	}
	src, err := s.load(ctx, old, cmp.Or(from, name), data)
	if err != nil {
		return nil, err
	}
	if err := s.checkOrigin(ctx, src, from != ""); err != nil {
		src.Close()
		return nil, err
	}
	src.nameless = src.saved.Name == "" && from != auth.DefaultTenant
	return src, nil
}

// checkOrigin keeps the file of another tenant of the same name, or of an unknown one, from
// replacing a tenant's keys, unless that is asked for. An empty tenant may have been created to
// take the file, and a lost one has no keys to keep.
func (s *Service) checkOrigin(ctx context.Context, src *Source, asked bool) error {
	st, err := s.cfg.Node.Status(ctx)
	if err != nil {
		return err
	}
	old, saved := &src.old, &src.saved
	isOfCluster := saved.Cluster == st.Cluster
	if h := src.header.History; h != 0 {
		isOfCluster = h == st.History.ID || h == st.History.Parent
	}
	var whose string
	switch {
	case saved.Name == "":
		whose = "does not say whose keys it has"
	case saved.Name != old.Name: // checkOwner has accepted that
		return nil
	case !isOfCluster:
		whose = fmt.Sprintf("has the keys of the tenant %q of another cluster", old.Name)
	case saved.ID == old.Identity():
		return nil
	default:
		src.former, asked = saved.ID, asked || old.Former == saved.ID
		whose = fmt.Sprintf("has the keys of an earlier tenant %q, which was deleted", old.Name)
	}
	if asked || old.Shard == 0 {
		return nil
	}
	first, err := s.cfg.Users.Hosting().FirstKey(ctx, old.Shard)
	if err == nil && len(first.KVs) == 0 || errors.Is(err, kv.ErrTenantLost) {
		return nil
	}
	return kv.Invalid("%s %s; if they are to replace those of this one, give --from-tenant %q",
		sourceName, whose, cmp.Or(saved.Name, auth.DefaultTenant))
}

func (s *Service) tenant(ctx context.Context, name string) (auth.Tenant, error) {
	err := cmp.Or(s.cfg.Users.RequireRoot(ctx, "restore a tenant"), tenancy.CheckName(name))
	if err != nil {
		return auth.Tenant{}, err
	}
	tables, err := s.cfg.Users.Tables(ctx, nil)
	if err != nil {
		return auth.Tenant{}, err
	}
	return tables.Tenant(name)
}

func (s *Service) load(
	ctx context.Context, old auth.Tenant, from string, data io.Reader,
) (*Source, error) {
	temp := s.temp(ctx)
	file, err := etcdfile.Load(etcdfile.Input{
		Name: sourceName, Stream: checkedReader{data, temp.HasRoom}, Temp: temp,
		Tenant: func(*auth.Tables) (string, error) { return from, nil },
	})
	if errors.Is(err, kv.ErrCorrupt) { // the caller's file, not the cluster
		err = kv.Invalid("%v", err)
	}
	if err != nil {
		return nil, err
	}
	src := &Source{old: old, keys: file.Source, header: file.Header}
	if err = src.checkKeys(ctx, file.Owner != nil); err == nil && file.Owner != nil {
		src.saved = *file.Owner
		err = src.checkOwner(from)
	}
	if err != nil {
		src.Close()
		return nil, err
	}
	return src, nil
}

// checkKeys refuses keys outside the tenant's prefix, which nobody could reach, and keys that are
// too long. A tenant's file may have long keys, since 0.4.0 let them in and it must stay usable.
func (src *Source) checkKeys(ctx context.Context, isOfTenant bool) error {
	if len(src.old.Prefix) == 0 && isOfTenant {
		return nil
	}
	return src.keys.ByRevision(ctx, func(events []kv.Event) error {
		for i := range events {
			key := events[i].KV.Key
			if !bytes.HasPrefix(key, src.old.Prefix) {
				return kv.Invalid("%s has the key %.100q, which is outside the tenant's prefix "+
					"%q; miruvor import --prefix copies a part", sourceName, key, src.old.Prefix)
			}
			if err := kv.CheckTenantKey(key); err != nil && !isOfTenant {
				return kv.Invalid("%v; miruvor restore makes a cluster of the file", err)
			}
		}
		return nil
	})
}

// checkOwner refuses the file of another tenant than from, and one whose prefix would be lost.
func (src *Source) checkOwner(from string) error {
	if src.old.Shard == 0 && src.old.Name == src.saved.Name && len(src.saved.Prefix) > 0 {
		return kv.Invalid("the tenant had the prefix %q, and a new one would have none. First add "+
			"its user and role anew, which makes the tenant; or restore it under another name "+
			"with --from-tenant", src.saved.Prefix)
	}
	return src.saved.Check(sourceName, from)
}

const (
	// reserveBytes is headroom above the node's own disk reserve, at which it would refuse writes.
	reserveBytes = 256 << 20
	// roomInterval is the time between two checks of the free space.
	roomInterval = 250 * time.Millisecond
)

// temp returns the place of temporary files. Its HasRoom fails once they must not grow any more.
func (s *Service) temp(ctx context.Context) versions.Temp {
	var checked time.Time
	return versions.Temp{Dir: s.cfg.Temp, HasRoom: func() error {
		if time.Since(checked) < roomInterval {
			return ctx.Err()
		}
		st, err := s.cfg.Node.Status(ctx)
		if checked = time.Now(); err != nil || st.Storage.FreeBytes == 0 ||
			st.Storage.FreeBytes-st.Storage.ReserveBytes > reserveBytes {
			return err
		}
		return kv.Because(kv.ErrNoSpace, "the disk of node %s has too little space for temporary "+
			"files of twice the tenant's size, and a copy of its data; ask another node", st.Name)
	}}
}

// checkedReader calls check before each read.
type checkedReader struct {
	io.Reader
	check func() error
}

// Read implements io.Reader.
func (r checkedReader) Read(p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	return r.Reader.Read(p)
}

// LoadPast reads a tenant's keys as of a revision or, if that is 0, as of a time. It needs the role
// root. It returns kv.ErrCompacted and kv.ErrFutureRevision.
func (s *Service) LoadPast(
	ctx context.Context, name string, rev kv.Revision, at time.Time,
) (*Source, error) {
	old, err := s.tenant(ctx, name)
	if err != nil {
		return nil, err
	}
	store, err := s.cfg.Node.Tenant(ctx, old.Shard)
	if err == nil && rev == 0 {
		rev, err = revisionAt(ctx, store, at)
	}
	if err != nil {
		return nil, err
	}
	// The keys are saved at once, since the tenant may be compacted before its new shard is ready.
	src := &Source{old: old, header: backup.Header{Time: time.Now()}}
	opts := versions.Options{Request: kv.RangeRequest{Revision: rev}}
	past, err := versions.Open(ctx, store, opts)
	if err == nil {
		src.keys, err = versions.Save(ctx, past, s.temp(ctx))
	}
	switch {
	case errors.Is(err, kv.ErrCompacted):
		err = kv.Because(kv.ErrCompacted, "revision %d of the tenant is compacted, as are all "+
			"before a restore or rewind; miruvor tenant restore takes a backup", int64(rev))
	case errors.Is(err, kv.ErrFutureRevision):
		err = kv.Because(kv.ErrFutureRevision, "the tenant has no revision %d yet", int64(rev))
	case err == nil:
		return src, nil
	}
	return nil, err
}

// A rewind may go further than it was asked to only by imprecisionMax, or by this share of the way.
const (
	imprecisionMax   = 5 * time.Second
	imprecisionShare = 100
)

func revisionAt(ctx context.Context, tenant timeline.Cluster, t time.Time) (kv.Revision, error) {
	m, err := timeline.RevisionAt(ctx, tenant, t, sched.Now(tenant))
	if m.PrecisionSeconds > max(imprecisionMax, time.Since(t)/imprecisionShare).Seconds() {
		return 0, kv.Invalid("at that time the tenant had a revision from %d to %d, and it is not "+
			"known which; choose one by miruvor history", int64(m.Revision), int64(m.RevisionMax))
	}
	return m.Revision, err
}
