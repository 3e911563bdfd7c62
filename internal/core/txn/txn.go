package txn

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Try is one try of a transaction over several shards.
type Try struct {
	ID  wire.TxnID
	req *kv.TxnRequest
	// parts has a part for each shard, in the order of their keys. The system shard is last.
	parts   []*part
	primary *part
	byShard map[kv.ShardID]*part
	shards  *placement.Map
	// at is the revision for reads without a requested one, if NeedsRevision.
	at kv.Revision
	// answered are the reads that the shards answer, since no write of the transaction changes
	// their result, or they select. counted are the others whose keys the shards count.
	answered, counted []spreadRead
	// compared are the compares of ranges.
	compared []spreadCompare
	// evaluated has the transaction once it is evaluated, or those of a batch. firstSeq is in the
	// provisional revision of the first one that writes.
	evaluated []evaluated
	firstSeq  uint64
	// wanted is set for a batch: see NewBatch. errs has the errors of its transactions.
	wanted func(i int) bool
	errs   map[int]error
	// skipped are the locks that it did not get, and unlocked their keys. Reads of unread failed.
	skipped          []kv.Range
	unlocked, unread kv.RangeSet
	// prepared has mvcc.Write.Prepared for the puts of long values: see values.go. lacking has
	// those whose value a shard does not have.
	prepared map[*kv.PutRequest]uint32
	lacking  map[*kv.PutRequest]bool
	// clears means that the try deletes ranges with many keys: see clear.go. segments are in the
	// order of their keys, and cleared counts the keys of those that are deleted.
	clears   bool
	segments []segment
	cleared  int64
}

// evaluated is a transaction that has run.
type evaluated struct {
	mvcc.Evaluation
	// index is its place in a batch, and offset is how many before it write.
	index  int
	offset uint32
}

// part is a try's request to one shard, and the response.
type part struct {
	shard    placement.Shard
	prepare  wire.Prepare
	writes   bool
	prepared *wire.Prepared
	// wide are the reads of more than one key.
	wide []kv.RangeRequest
	// answers has the indexes of the reads that are parts of answered ones, or of compares.
	answers map[int]bool
	// puts has the put of each of prepare.Values. valuesRead caches the keys of readsValue.
	puts       []*kv.PutRequest
	valuesRead *kv.RangeSet
	// effect is set in a try that clears.
	effect mvcc.Mixed
}

// spreadRead is a range operation, and its places in the parts.
type spreadRead struct {
	req    *kv.RangeRequest
	places []place
}

type place struct {
	part *part
	read int
}

// New plans a try over the shards of a map, which must be more than one. here reports
// whether a shard's leader is on the coordinator's node; the primary is such a shard,
// if one of them writes.
func New(
	id wire.TxnID, req *kv.TxnRequest, m *placement.Map, here func(kv.ShardID) bool,
) *Try {
	t := &Try{ID: id, req: req}
	t.plan(m, here)
	return t
}

// ListMax bounds the keys that a shard lists for a transaction that DeletesRange: if a
// shard has more, Evaluate returns mvcc.ErrManyKeys. 0 is no bound.
func (t *Try) ListMax(keysMax int) {
	for _, p := range t.parts {
		p.prepare.MultiRead.Reads[0].Limit = keysMax
	}
}

func (t *Try) plan(m *placement.Map, here func(kv.ShardID) bool) {
	t.shards, t.byShard = m, map[kv.ShardID]*part{}
	p := planner{try: t, points: make(map[string]*point, len(t.req.Success))}
	p.plan(t.req)
	slices.SortFunc(t.parts, func(a, b *part) int {
		return bytes.Compare(a.shard.Range.Start, b.shard.Range.Start)
	})
	members := 0
	for ; t.isBatch() && members < len(t.req.Success); members++ {
		for _, shard := range ShardsOf(t.req.Success[members].Txn, m) {
			t.byShard[shard].prepare.Batch++
		}
	}
	// While the primary shard is down, all keys stay locked. So it must be one that all need.
	for _, part := range t.parts {
		if int(part.prepare.Batch) == members && (t.primary == nil || part.writes &&
			(!t.primary.writes || here(part.shard.ID) && !here(t.primary.shard.ID))) {
			t.primary = part
		}
	}
	if t.primary == nil {
		t.primary = p.part(&m.System)
		t.primary.prepare.Batch = uint32(members)
	}
	for _, part := range t.parts {
		part.prepare.Txn, part.prepare.Primary = t.ID, t.primary.shard.ID
	}
}

// ReadOnly reports whether the try only reads. It then takes no locks.
func (t *Try) ReadOnly() bool { return mvcc.ReadOnly(t.req) }

// NeedsRevision reports whether the requests need the current revision.
func (t *Try) NeedsRevision() bool { return t.ReadOnly() || mvcc.HasRevision(t.req) }

// Requests returns the request to each shard, in the order in which to wait for locks: a Prepare,
// or if the try only reads, a MultiRead. at is the revision to read at if NeedsRevision.
func (t *Try) Requests(at kv.Revision) (requests []wire.Request) {
	t.at = at
	for _, p := range t.parts {
		req := wire.Request{Shard: p.shard.ID, Prepare: &p.prepare}
		p.prepare.MultiRead.At, p.prepare.MultiRead.BytesMax = at, t.req.BytesMax
		if t.ReadOnly() {
			req.Prepare, req.MultiRead = nil, &p.prepare.MultiRead
		}
		requests = append(requests, req)
	}
	return requests
}

// At returns the revision that was passed to Requests.
func (t *Try) At() kv.Revision { return t.at }

// Shards returns the participating shards, in the order of their keys.
func (t *Try) Shards() []placement.Shard {
	list := make([]placement.Shard, len(t.parts))
	for i, p := range t.parts {
		list[i] = p.shard
	}
	return list
}

// Primary returns the shard whose record decides the transaction.
func (t *Try) Primary() kv.ShardID { return t.primary.shard.ID }

// Take takes a shard's answer, and reports whether it was the last one.
func (t *Try) Take(shard kv.ShardID, resp *wire.Response) (all bool, err error) {
	p := t.byShard[shard]
	if p.prepared = resp.Prepared; resp.MultiRead != nil {
		p.prepared = &wire.Prepared{MultiRead: *resp.MultiRead}
	}
	if p.prepared == nil || len(p.prepared.MultiRead.Results) != len(p.prepare.MultiRead.Reads) ||
		len(p.prepared.Values) != len(p.prepare.Values) {
		return false, fmt.Errorf("%w: shard %v answers something else", kv.ErrCorrupt, shard)
	}
	return !slices.ContainsFunc(t.parts, func(p *part) bool { return p.prepared == nil }), nil
}

// Writes reports whether the evaluated try writes anything.
func (t *Try) Writes() bool { return t.Revisions() > 0 }

// Revisions returns how many revisions the evaluated try takes. Only a batch takes several.
func (t *Try) Revisions() (n uint32) {
	if t.cleared > 0 {
		return 1
	}
	for i := range t.evaluated {
		if len(t.evaluated[i].Writes) > 0 {
			n++
		}
	}
	return n
}

// Bytes returns the approximate size of the writes in the log.
func (t *Try) Bytes() (n int) {
	for i := range t.evaluated {
		n += mvcc.EffectBytes(t.evaluated[i].Writes)
	}
	return n
}

// Active implements mvcc.Leases: a key can be attached to a lease that is active in its
// shard.
func (t *Try) Active(key []byte, id kv.LeaseID) bool {
	return !slices.Contains(t.partOf(key).prepared.Missing, id)
}

// ShardsWithout returns the shards in which a lease is not known to be active, although
// the transaction may attach their keys to it.
func (t *Try) ShardsWithout(id kv.LeaseID) []kv.ShardID {
	var list []kv.ShardID
	for _, p := range t.parts {
		doubtful := p.prepare.Leases
		if p.prepared != nil {
			doubtful = p.prepared.Missing
		}
		if slices.Contains(doubtful, id) {
			list = append(list, p.shard.ID)
		}
	}
	return list
}

// MissingLeases returns the leases that puts name, and that are not active in those of their
// shards that have answered.
func (t *Try) MissingLeases() []kv.LeaseID {
	var ids []kv.LeaseID
	for _, p := range t.parts {
		for _, id := range p.prepare.Leases {
			if p.prepared != nil && slices.Contains(p.prepared.Missing, id) {
				ids = append(ids, id)
			}
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Commit returns the request to the primary shard. rev is the first of the Revisions, which
// were taken after all shards were prepared.
func (t *Try) Commit(rev kv.Revision) *wire.Decide {
	var parts map[kv.ShardID][]mvcc.BatchPart
	if !t.clears {
		parts = t.number(rev)
	}
	d := &wire.Decide{Txn: t.ID, Revision: rev, PrepareIndex: t.primary.prepared.PrepareIndex}
	for _, p := range t.parts {
		effect := mvcc.AppendBatch(nil, parts[p.shard.ID])
		if t.clears {
			effect = t.clearEffect(p)
		}
		if p == t.primary {
			d.Effect = effect
			continue
		}
		d.Others = append(d.Others, wire.Part{
			Shard: p.shard.ID, PrepareIndex: p.prepared.PrepareIndex, Effect: effect,
		})
	}
	return d
}

// number replaces the provisional revisions, and returns the writes by shard.
func (t *Try) number(rev kv.Revision) map[kv.ShardID][]mvcc.BatchPart {
	parts := map[kv.ShardID][]mvcc.BatchPart{}
	for i := range t.evaluated {
		e := &t.evaluated[i]
		e.Resolve(func(seq uint64) (kv.Revision, bool) {
			return rev + kv.Revision(seq-t.firstSeq), true
		})
		for sub, w := range e.Writes {
			shard := t.shards.Locate(w.Key).ID
			list := parts[shard]
			if len(list) == 0 || list[len(list)-1].Offset != e.offset {
				list = append(list, mvcc.BatchPart{Offset: e.offset})
				parts[shard] = list
			}
			last := &list[len(list)-1]
			last.Writes, last.Subs = append(last.Writes, w), append(last.Subs, uint32(sub))
		}
	}
	return parts
}

// Response returns the answer of the evaluated try: rev is the first revision of its writes,
// or that of its reads if it writes nothing.
func (t *Try) Response(rev kv.Revision) *kv.TxnResponse {
	if t.clears {
		return t.clearResponse(rev)
	}
	if t.isBatch() {
		return t.batchResponse(rev)
	}
	t.evaluated[0].SetRevision(rev)
	return &t.evaluated[0].Response
}
