package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// WithReadable calls read with the parts of a range that the caller may read; whole tells that
// these are all of it. It returns the error of a Range if there are none, or if one was revoked by
// the time that read returns. call is the name for the audit log.
func (k *Keeper) WithReadable(
	ctx context.Context, call string, keys kv.Range, read func(parts kv.RangeSet, whole bool) error,
) (err error) {
	ctx, a := k.audit(ctx, call)
	a.keys("read", keys)
	a.usage.Keys = meter.KeysOf(keys)
	defer func() { err = a.end(err) }()
	parts, whole := kv.RangeSet{keys}, true
	err = k.check(ctx, false, func(u *User, r *rights) error {
		refused, own := mayRead(u, r, keys), kv.RangeSet(r.read).Intersect(keys)
		if refused != nil && !r.outdated && len(own) > 0 {
			parts, whole, refused = own, false, nil
		}
		return refused
	})
	if err == nil {
		err = read(parts, whole)
	}
	if err != nil {
		return err
	}
	return k.check(ctx, false, func(u *User, r *rights) error {
		for _, part := range parts {
			if err := mayRead(u, r, part); err != nil {
				return err
			}
		}
		return nil
	})
}
