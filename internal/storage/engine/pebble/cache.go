package pebble

// cacheLimit is the part of the block cache that is reserved, so that it stays empty.
type cacheLimit struct {
	bytes   int64
	release func()
}

// LimitCache implements engine.FileLister.
func (e *Engine) LimitCache(bytes int64) {
	// One memtable is written, and one is flushed or kept for reuse.
	m := &e.db.Metrics().MemTable
	memtables := int64(max(m.Size+m.ZombieSize, 2*min(m.Size, e.options.MemTableSize)))
	reserved := max(e.options.Cache.MaxSize()-memtables-bytes, 0)
	if reserved == e.limit.bytes {
		return
	}
	if e.limit.release != nil {
		e.limit.release()
	}
	e.limit = cacheLimit{reserved, e.options.Cache.Reserve(int(reserved))}
}
