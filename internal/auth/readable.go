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
	parts, whole, err := k.admitParts(ctx, keys)
	if err == nil {
		err = read(parts, whole)
	}
	for _, part := range parts {
		if err == nil {
			_, err = k.admitRead(ctx, part, false)
		}
	}
	return err
}

// admitParts is admit for the parts of a range that the caller may read.
func (k *Keeper) admitParts(
	ctx context.Context, keys kv.Range,
) (parts kv.RangeSet, whole bool, err error) {
	parts, whole = kv.RangeSet{keys}, true
	var reads kv.TxnRequest
	_, err = k.admit(ctx, target{txn: &reads}, func(u *User, r *rights) error {
		refused, own := mayRead(u, r, keys), kv.RangeSet(r.read).Intersect(keys)
		if refused != nil && !r.outdated && len(own) > 0 {
			parts, whole, refused = own, false, nil
		}
		reads.Success = nil
		for _, part := range parts {
			reads.Success = append(reads.Success, kv.Op{Range: &kv.RangeRequest{Range: part}})
		}
		return refused
	})
	return parts, whole, err
}
