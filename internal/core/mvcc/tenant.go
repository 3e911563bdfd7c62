package mvcc

import (
	"io"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// EngineOf returns e as a shard sees it: the versions of a tenant appear in place of the default
// tenant's. So the rest of this package knows no tenants. All other keys, the stored keys of a
// tenant included, are unchanged; ingests take only these.
func EngineOf(shard kv.ShardID, e engine.Engine) engine.Engine {
	if !shard.IsTenant() {
		return e
	}
	return tenantEngine{tenantReader{e, shard}, sharedEngine{e}}
}

// ReaderOf is EngineOf for a reader.
func ReaderOf(shard kv.ShardID, r engine.Reader) engine.Reader {
	if !shard.IsTenant() {
		return r
	}
	return tenantReader{r, shard}
}

// BatchOf is EngineOf for a batch.
func BatchOf(shard kv.ShardID, b engine.Batch) engine.Batch {
	if !shard.IsTenant() {
		return b
	}
	return &tenantBatch{Batch: b, tenant: shard}
}

type tenantEngine struct {
	tenantReader
	sharedEngine
}

// sharedEngine lets the methods of tenantReader go before those of the engine.
type sharedEngine struct{ engine.Engine }

func (e tenantEngine) NewBatch() engine.Batch { return BatchOf(e.tenant, e.Engine.NewBatch()) }

func (e tenantEngine) NewSnapshot() engine.Snapshot {
	frozen := e.Engine.NewSnapshot()
	return struct {
		engine.Reader
		io.Closer
	}{ReaderOf(e.tenant, frozen), frozen}
}

func (e tenantEngine) Reclaim(s engine.Span, deleted int64) { e.Engine.Reclaim(e.span(s), deleted) }

func (e tenantEngine) SpanBytes(s engine.Span) (uint64, error) {
	return e.Engine.SpanBytes(e.span(s))
}

func (e tenantEngine) MeasureSpan(s engine.Span) (uint64, error) {
	return e.Engine.MeasureSpan(e.span(s))
}

func (e tenantEngine) span(s engine.Span) engine.Span {
	return engine.Span{Start: e.stored(s.Start), End: e.stored(s.End)}
}

type tenantReader struct {
	shared engine.Reader
	tenant kv.ShardID
}

func (r tenantReader) stored(key []byte) []byte { return keyspace.ToTenant(nil, r.tenant, key) }

func (r tenantReader) Get(key []byte) ([]byte, error) { return r.shared.Get(r.stored(key)) }

func (r tenantReader) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	key, value, err = r.shared.SeekPrefix(r.stored(prefix), r.stored(seek))
	if err == nil && keyspace.IsDefaultVersion(prefix) {
		key = keyspace.FromTenant(key[:0], key)
	}
	return key, value, err
}

// NewIter returns an iterator over versions, or over other keys. It can't have both.
func (r tenantReader) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := r.shared.NewIter(r.stored(lower), r.stored(upper))
	if err != nil || !keyspace.IsDefaultVersion(lower) {
		return it, err
	}
	return &tenantIterator{Iterator: it, reader: r}, nil
}

type tenantIterator struct {
	engine.Iterator
	reader tenantReader
	// key and target back the results of Key and stored.
	key, target []byte
}

func (it *tenantIterator) stored(key []byte) []byte {
	it.target = keyspace.ToTenant(it.target[:0], it.reader.tenant, key)
	return it.target
}

func (it *tenantIterator) SeekGE(key []byte) bool { return it.Iterator.SeekGE(it.stored(key)) }
func (it *tenantIterator) SeekLT(key []byte) bool { return it.Iterator.SeekLT(it.stored(key)) }

func (it *tenantIterator) NextUserKey(past []byte) bool {
	return it.Iterator.NextUserKey(it.stored(past))
}

func (it *tenantIterator) SetBounds(lower, upper []byte) {
	it.Iterator.SetBounds(it.reader.stored(lower), it.reader.stored(upper))
}

func (it *tenantIterator) Key() []byte {
	it.key = keyspace.FromTenant(it.key[:0], it.Iterator.Key())
	return it.key
}

type tenantBatch struct {
	engine.Batch
	tenant kv.ShardID
	// key backs the result of stored.
	key []byte
}

func (b *tenantBatch) stored(key []byte) []byte {
	b.key = keyspace.ToTenant(b.key[:0], b.tenant, key)
	return b.key
}

func (b *tenantBatch) Set(key, value []byte) error { return b.Batch.Set(b.stored(key), value) }
func (b *tenantBatch) Delete(key []byte) error     { return b.Batch.Delete(b.stored(key)) }

func (b *tenantBatch) SetJoined(key, head, tail []byte) error {
	return b.Batch.SetJoined(b.stored(key), head, tail)
}

func (b *tenantBatch) DeleteRange(start, end []byte) error {
	return b.Batch.DeleteRange(b.stored(start), keyspace.ToTenant(nil, b.tenant, end))
}
