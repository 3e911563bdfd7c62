// Package expiring puts keys with a time to live, for the HTTP API and the command line.
package expiring

import (
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"

	"github.com/miruvor/miruvor/internal/kv"
)

// ownLeaseBits is the number of random bits in the ID of a key's own lease. The others are a hash
// of the key, so that the next put can tell this lease from one that a client has granted.
const ownLeaseBits = 31

func ownLeaseMark(key []byte) kv.LeaseID { return kv.LeaseID(crc32.ChecksumIEEE(key) | 1) }

// Put gives a put a new lease of its own, and revokes the one that it replaces. Otherwise
// each put of the key would leave a lease behind. A lease that is not revoked still expires.
//
// write runs the put. It returns nil and no error if a condition has prevented it.
func Put(
	ctx context.Context, s kv.Store, put *kv.PutRequest, ttl int64,
	write func() (*kv.PutResponse, error),
) error {
	mark := ownLeaseMark(put.Key)
	put.Lease = mark<<ownLeaseBits | rand.N[kv.LeaseID](1<<ownLeaseBits)
	if _, err := s.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: put.Lease, TTL: ttl}); err != nil {
		return err
	}
	wantsPrev := put.PrevKV
	put.PrevKV = true
	done, err := write()
	if errors.Is(err, kv.ErrPermissionDenied) && !wantsPrev { // the user may only write
		put.PrevKV = false
		done, err = write()
	}
	switch {
	case err == nil && done == nil, errors.Is(err, kv.ErrPermissionDenied):
		_, _ = s.LeaseRevoke(ctx, put.Lease)
	case err == nil && done.Prev != nil:
		if old := done.Prev.Lease; old>>ownLeaseBits == mark {
			revokeUnused(ctx, s, old)
		}
		if !wantsPrev {
			done.Prev = nil
		}
	}
	return err
}

func revokeUnused(ctx context.Context, s kv.Store, id kv.LeaseID) {
	if lease, err := s.LeaseTimeToLive(ctx, id, true); err == nil && len(lease.Keys) == 0 {
		_, _ = s.LeaseRevoke(ctx, id)
	}
}
