// Package expiring puts keys with a time to live, for the HTTP API and the command line.
package expiring

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// ownLeaseBits is the number of random bits in the ID of a key's own lease. The others are a hash
// of the key, so that the next put can tell this lease from one that a client has granted.
const ownLeaseBits = 31

func ownLeaseMark(key []byte) kv.LeaseID { return kv.LeaseID(crc32.ChecksumIEEE(key) | 1) }

// renewableMin is the time in seconds that a lease must have left to be used again. It must not
// expire between the put and its renewal.
const renewableMin = 15

// Write runs a put, and reports whether its conditions held.
type Write func() (bool, error)

// Refresh is Put for a write without conditions. It renews the key's own lease if that was granted
// for the same time: otherwise each refresh would leave a lease behind. A write with conditions may
// take over a lock, whose last holder can still revoke that lease.
func Refresh(ctx context.Context, s kv.Store, put *kv.PutRequest, ttl int64, write Write) error {
	if put.Lease = renewable(ctx, s, put.Key, ttl); put.Lease != 0 {
		switch _, err := write(); {
		case err == nil:
			return renew(ctx, s, put.Lease)
		case !errors.Is(err, kv.ErrLeaseNotFound):
			return err
		}
	}
	return Put(ctx, s, put, ttl, write)
}

// Put gives a put a new lease of the key's own. The one that it replaces stays until it expires,
// since undos and restores need it.
func Put(ctx context.Context, s kv.Store, put *kv.PutRequest, ttl int64, write Write) error {
	put.Lease = ownLeaseMark(put.Key)<<ownLeaseBits | rand.N[kv.LeaseID](1<<ownLeaseBits)
	if _, err := s.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: put.Lease, TTL: ttl}); err != nil {
		return err
	}
	done, err := write()
	if err == nil && !done || isRefusal(err) {
		_, _ = s.LeaseRevoke(ctx, put.Lease) // or else it expires
	}
	return err
}

// renewable returns the key's own lease if a put can use it again, else 0.
func renewable(ctx context.Context, s kv.Store, key []byte, ttl int64) kv.LeaseID {
	found, err := s.Range(ctx, kv.RangeRequest{Range: kv.PointRange(key), KeysOnly: true})
	if err != nil || len(found.KVs) == 0 || found.KVs[0].Lease>>ownLeaseBits != ownLeaseMark(key) {
		return 0
	}
	lease, err := s.LeaseTimeToLive(ctx, found.KVs[0].Lease, true)
	if err != nil || lease.Granted != ttl || lease.TTL < renewableMin || len(lease.Keys) != 1 {
		return 0
	}
	return lease.ID
}

func renew(ctx context.Context, s kv.Store, id kv.LeaseID) error {
	if _, err := s.LeaseKeepAlive(ctx, id); err != nil {
		return fmt.Errorf("%w: the key is put, but may expire early: %v", kv.ErrUncertain, err)
	}
	return nil
}

// isRefusal reports whether a put has certainly not happened.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{
		kv.ErrPermissionDenied, kv.ErrInvalid, kv.ErrNoSpace, kv.ErrTooLarge, kv.ErrLeaseNotFound,
	}, func(kind error) bool { return errors.Is(err, kind) && !errors.Is(err, kv.ErrUncertain) })
}
