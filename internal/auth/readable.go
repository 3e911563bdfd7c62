package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Readable is what a caller may read of a range.
type Readable struct {
	Parts kv.RangeSet
	// Restricted means that the parts are not all of it.
	Restricted bool
	// Across is the error for a write, if root has left open which tenant it means. It then reads
	// the default one.
	Across error
	// Elsewhere has the prefixes of tenants, if the parts are in the default one.
	Elsewhere kv.RangeSet
	// Retired is the history that the caller may not read.
	Retired placement.Retired
	// Note, if not nil, adds a number to the call's event, and to its line in the audit log.
	Note func(name string, value int64)
}

// WithReadable calls read with what the caller may read of a range. It returns the error of a Range
// if that is nothing, or if a part was revoked by the time that read returns. call is the name for
// the audit log.
func (k *Keeper) WithReadable(
	ctx context.Context, call string, keys kv.Range, read func(Readable) error,
) (err error) {
	ctx, a := k.audit(ctx, call)
	a.keys("read", keys)
	a.usage.Keys = meter.KeysOf(keys)
	defer func() { err = a.end(err) }()
	readable, err := k.admitParts(ctx, keys)
	if err == nil {
		readable.Note = a.number
		err = read(readable)
	}
	for _, part := range readable.Parts {
		if err == nil {
			_, err = k.admitRead(ctx, part, false)
		}
	}
	return err
}

// admitParts is admit for the parts of a range that the caller may read.
func (k *Keeper) admitParts(ctx context.Context, keys kv.Range) (Readable, error) {
	readable := Readable{Parts: kv.RangeSet{keys}}
	var reads kv.TxnRequest
	var has *rights
	t, err := k.admit(ctx, target{txn: &reads}, func(u *User, r *rights) error {
		if first, second := r.view.catalog.Owners(keys); r.root && first != second &&
			sessionOf(ctx).credentials().Tenant == "" {
			sessionOf(ctx).inDefault.Store(true) // OmittedTenants has the others
			readable.Across = tenancy.Across(first, second)
		}
		refused, own := mayRead(u, r, keys), kv.RangeSet(r.read).Intersect(keys)
		if refused != nil && !r.outdated && len(own) > 0 {
			readable, refused = Readable{Parts: own, Restricted: true}, nil
		}
		reads.Success, has = nil, r
		for _, part := range readable.Parts {
			reads.Success = append(reads.Success, kv.Op{Range: &kv.RangeRequest{Range: part}})
		}
		return refused
	})
	if readable.Retired = has.retired(t); has != nil && t == defaultTenant {
		readable.Elsewhere = has.view.catalog.Prefixes()
	}
	return readable, err
}
