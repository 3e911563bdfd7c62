package kv

import "time"

// RangeRequest reads keys as of one revision.
type RangeRequest struct {
	Range
	// Limit is the most keys to return; 0 means no limit.
	Limit int
	// BytesMax ends a page early, after at least one key, once keys and
	// values add up to it; 0 means no bound. Outside of transactions such a page
	// also ends where the store would refuse it as too large. Paging is by key: ask
	// again from the successor of the last key, at the response's revision.
	BytesMax int
	// Revision is the revision to read at; 0 means the latest. A compacted or future
	// one is refused (ErrCompacted, ErrFutureRevision).
	Revision Revision
	// Serializable reads local, possibly stale, but consistent data.
	Serializable bool
	// KeysOnly leaves values out.
	KeysOnly bool
	// CountOnly returns Count alone.
	CountOnly bool
	// WantCount asks for Count beside the keys. It is cheap, whatever the size of the
	// range.
	WantCount bool
	// Reverse returns keys in descending order, and limits from the top.
	Reverse bool
	// Hold pins the revision in this range for a few seconds, so that later pages that
	// also set Hold survive a compaction. It contacts all shards of the range, and is
	// lost if another replica has to answer. Transactions ignore it.
	Hold bool
	// Select, if set, lets the store omit keys. Omitted keys are included in Count and
	// don't set More. It can't be combined with Limit, BytesMax, CountOnly or Reverse.
	Select *Selection
}

// KnownRevisionRequest asks only for the newest revision that the node knows. That is at least
// the revision of every answer that it has given. It needs no leader.
func KnownRevisionRequest() RangeRequest {
	return RangeRequest{
		Range: Range{Start: []byte{0}, End: []byte{0}}, CountOnly: true, Serializable: true,
	}
}

// RangeResponse answers a RangeRequest. Keys are in ascending order unless
// Reverse was set. The receiver owns all slices.
type RangeResponse struct {
	// Revision is the revision that was read if the request named none; otherwise it is
	// the cluster's current revision.
	Revision Revision
	KVs      []KeyValue
	// More is true if keys were left out because of Limit or BytesMax.
	More bool
	// Count is the number of keys in the range, if it was asked for.
	Count int64
}

// Size returns the total size of the keys and values.
func (r *RangeResponse) Size() int {
	n := 0
	for i := range r.KVs {
		n += len(r.KVs[i].Key) + len(r.KVs[i].Value)
	}
	return n
}

// Fit returns how many leading pairs fit within Limit and BytesMax.
func (req *RangeRequest) Fit(pairs []KeyValue) int {
	size := 0
	for i := range pairs {
		if req.Limit > 0 && i == req.Limit || req.BytesMax > 0 && i > 0 && size >= req.BytesMax {
			return i
		}
		size += len(pairs[i].Key) + len(pairs[i].Value)
	}
	return len(pairs)
}

// PutRequest sets a key.
type PutRequest struct {
	Key   []byte
	Value []byte
	// Lease is the lease to attach the key to, 0 for none.
	Lease LeaseID
	// PrevKV asks for the previous version.
	PrevKV bool
	// IgnoreValue keeps the current value, IgnoreLease the current lease;
	// both need the key to exist (ErrKeyNotFound).
	IgnoreValue bool
	IgnoreLease bool
}

// DeleteRequest deletes all keys of a range.
type DeleteRequest struct {
	Range
	// PrevKV asks for the deleted versions.
	PrevKV bool
}

// Op is one operation of a transaction: exactly one field is set.
type Op struct {
	Range  *RangeRequest
	Put    *PutRequest
	Delete *DeleteRequest
	Txn    *TxnRequest
}

// Target is the property of a key that a Compare looks at.
type Target uint8

// The targets of a comparison.
const (
	CompareVersion Target = iota
	CompareCreate
	CompareMod
	CompareValue
	CompareLease
)

// Relation is how a Compare relates the key's property to its operand.
type Relation uint8

// The relations of a comparison.
const (
	Equal Relation = iota
	Greater
	Less
	NotEqual
)

// Compare is a condition on one key, or on every key of a range. A missing
// key compares as one whose version, revisions and lease are zero; on
// CompareValue a missing key makes the condition false. A range without keys
// compares as one missing key.
type Compare struct {
	// Key is the key to look at; with RangeEnd set, [Key, RangeEnd).
	Key []byte
	// RangeEnd makes the condition cover a range. Empty means one key, and
	// the single byte 0 means "no upper bound", as in etcd.
	RangeEnd []byte
	Target   Target
	Relation Relation
	// Tombstone makes a deleted key compare with the revision of its deletion, until that is
	// compacted. It is for CompareMod on one key.
	Tombstone bool
	// Number is the operand for version, revisions and lease.
	Number int64
	// Value is the operand for CompareValue.
	Value []byte
}

// Keys is the range that c looks at.
func (c Compare) Keys() Range {
	switch {
	case len(c.RangeEnd) == 0:
		return PointRange(c.Key)
	case len(c.RangeEnd) == 1 && c.RangeEnd[0] == 0:
		return Range{Start: c.Key}
	}
	return Range{Start: c.Key, End: c.RangeEnd}
}

// Read returns the request that reads what c needs from keys, a subrange of c.Keys().
func (c Compare) Read(keys Range) RangeRequest {
	return RangeRequest{Range: keys, KeysOnly: c.Target != CompareValue}
}

// TxnRequest is etcd's transaction: if all compares hold, Success runs,
// otherwise Failure. All compares, nested ones included, are decided before
// any operation runs; reads see the writes before them in the same branch; all writes
// share one revision.
type TxnRequest struct {
	Compares []Compare
	Success  []Op
	Failure  []Op
	// BytesMax, unless 0, lowers the store's bound for the keys and values that the transaction
	// returns, deletes or keeps by IgnoreValue. Beyond it, it has no effect and gets ErrTooLarge.
	// A store may disregard it, and all do in a nested transaction.
	BytesMax int
	// Shape is set by Limits.Measure, so that the layers between an API and the node need not walk
	// the request again. They change no operation, and the node clears it.
	Shape *Shape
}

// DeleteTimeout limits a range delete, which has to count its keys, if the client waits
// that long. Other requests get the server's shorter request timeout.
const DeleteTimeout = 50 * time.Second

// DeletesRange reports whether t only deletes a range of keys, and counts them. Such a
// range may have any number of keys.
func (t *TxnRequest) DeletesRange() bool {
	if len(t.Compares) > 0 || len(t.Failure) > 0 || len(t.Success) != 1 {
		return false
	}
	del := t.Success[0].Delete
	return del != nil && !del.PrevKV && !del.IsPoint()
}

// Puts reports whether t contains a put, in any branch at any depth, and so may need disk
// space.
func (t *TxnRequest) Puts() bool {
	for _, branch := range [...][]Op{t.Success, t.Failure} {
		for i := range branch {
			if op := &branch[i]; op.Put != nil || op.Txn != nil && op.Txn.Puts() {
				return true
			}
		}
	}
	return false
}

// TxnResponse answers a TxnRequest.
type TxnResponse struct {
	// Revision is the transaction's own if it wrote, else the revision that
	// it read at.
	Revision  Revision
	Succeeded bool
	// Results are in the order of the operations of the branch that ran.
	Results []Result
}

// Wrote reports whether the transaction has changed a key.
func (t *TxnResponse) Wrote() bool {
	for i := range t.Results {
		switch r := &t.Results[i]; {
		case r.Put != nil, r.Delete != nil && r.Delete.Deleted > 0, r.Txn != nil && r.Txn.Wrote():
			return true
		}
	}
	return false
}

// Result answers one Op: exactly the field of the operation is set.
type Result struct {
	Range  *RangeResponse
	Put    *PutResponse
	Delete *DeleteResponse
	Txn    *TxnResponse
}

// PutResponse answers a PutRequest.
type PutResponse struct {
	// Prev is the previous version, or nil if there was none or PrevKV was not set.
	Prev *KeyValue
	// Version is the key's new version; 1 means that the put created it.
	Version int64
}

// DeleteResponse answers a DeleteRequest.
type DeleteResponse struct {
	Deleted int64
	// Prev holds the deleted versions if they were asked for.
	Prev []KeyValue
}
