package kv

import "cmp"

// LeaseID identifies a lease; 0 means none. The cluster chooses positive ones, a client any.
type LeaseID int64

// CompareStored orders IDs as the engine, backups and etcd's snapshots do: as unsigned numbers.
// So 0 is before all leases, and -1 is the last.
func (id LeaseID) CompareStored(other LeaseID) int { return cmp.Compare(uint64(id), uint64(other)) }

// Limits of a lease's time to live, in seconds. As in etcd, a lower one is raised, and
// a higher one refused (ErrLeaseTTLTooLarge).
const (
	LeaseTTLMin = 2
	LeaseTTLMax = 9_000_000_000
)

// LeaseGrantRequest asks for a new lease.
type LeaseGrantRequest struct {
	// ID is the new lease's ID; with 0 the cluster chooses one. An existing one is
	// refused (ErrLeaseExists).
	ID LeaseID
	// TTL is the time to live, in seconds, that starts again with each keep-alive.
	TTL int64
}

// Lease is the current state of a lease. Keys attached to it are deleted, all at one
// revision, when it expires or is revoked.
type Lease struct {
	ID LeaseID
	// TTL is the remaining time in seconds, rounded down; Granted is the full time to
	// live.
	TTL, Granted int64
	// Keys are those attached to it, ascending, if they were asked for.
	Keys [][]byte
	// Revision is the cluster's current one.
	Revision Revision
}

// LeaseList lists all leases, sorted by ID.
type LeaseList struct {
	IDs      []LeaseID
	Revision Revision
}
