package node

import (
	"bytes"
	"cmp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// prefetcher keeps a goroutine from waiting for the disk once for each of its reads. It
// notices when reads are slow. Its owner then tells it what comes next, and it reads all of
// that at the same time, which fills the caches. See decision 34.
type prefetcher struct {
	// total counts the versions that were read ahead.
	total *atomic.Int64
	// timeMax is the time after which a fetch begins no more reads.
	timeMax time.Duration
	// slow is the verdict on the last window of reads, meanBytes the size of their values.
	slow      atomic.Bool
	meanBytes atomic.Int64
	// cached is how many of the owner's next reads are quick only because of the last fetch.
	cached atomic.Int64
	// passed counts the keys that fetch has looked at since it last found one to read.
	passed int

	mu sync.Mutex
	// diskReads returns a count that grows when the process reads the disk. lastDiskReads is that
	// count at the end of the last window with slow reads.
	diskReads     func() int64
	lastDiskReads int64
	// These count the current window.
	reads, slowReads, bytes int
}

const (
	// A read from memory takes less than slowRead, plus readTimeAByte for its value.
	slowRead      = 50 * time.Microsecond
	readTimeAByte = 2 * time.Nanosecond
	// Prefetching begins if slowToBegin reads of a window are slow, and goes on while
	// slowToGoOn are.
	readsWindow = 128
	slowToBegin = 16
	slowToGoOn  = 8
	// It also ends after passedToEnd keys of which none was to be read: without reads, no window
	// would ever end.
	passedToEnd = 4096
	// prefetchesAtOnce is how many reads one prefetcher has in flight.
	prefetchesAtOnce = 16
	// prefetchMax is the usual timeMax: a worker's heartbeats wait meanwhile.
	prefetchMax = 50 * time.Millisecond
)

func (r *resources) newPrefetcher() *prefetcher {
	p := &prefetcher{
		total: &r.measured.prefetched, timeMax: cmp.Or(r.cfg.hooks.prefetchMax, prefetchMax),
		diskReads: r.cfg.hooks.diskReads,
	}
	if p.diskReads == nil {
		p.diskReads = blocksRead
	}
	return p
}

// blocksRead returns how many blocks the process has read from disks, and not from the page cache.
func blocksRead() int64 {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // fails only for wrong arguments
	return usage.Inblock
}

// timedRead is a read that has ended.
type timedRead struct {
	took  time.Duration
	bytes int
}

func (r timedRead) isSlow() bool { return r.took > slowRead+time.Duration(r.bytes)*readTimeAByte }

// observe is called with each read of the owner.
func (p *prefetcher) observe(r timedRead) {
	if !r.isSlow() && p.cached.Load() > 0 {
		p.cached.Add(-1)
		return
	}
	p.count(r)
}

// count adds a read to the window.
func (p *prefetcher) count(r timedRead) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reads++
	p.bytes += r.bytes
	if r.isSlow() {
		p.slowReads++
	}
	if p.reads < readsWindow {
		return
	}
	slow := p.slowReads >= slowToBegin || p.slow.Load() && p.slowReads >= slowToGoOn
	if slow { // busy processors slow reads down too, and would then have twice as many
		before := p.lastDiskReads
		p.lastDiskReads = p.diskReads()
		slow = p.lastDiskReads > before
	}
	p.slow.Store(slow)
	p.meanBytes.Store(int64(p.bytes / p.reads))
	p.reads, p.slowReads, p.bytes = 0, 0, 0
}

// fetch reads the versions that list adds, if reads are slow. It leaves out the last ones if
// the others have taken much time or memory.
func (p *prefetcher) fetch(r engine.Reader, list func(*mvcc.PrefetchSet)) {
	if !p.slow.Load() {
		return
	}
	u := mvcc.PrefetchSet{ValueBytes: int(p.meanBytes.Load())}
	list(&u)
	if p.noteNeed(&u); len(u.Seeks) < 2 {
		return
	}
	var taken, size atomic.Int64
	var readers sync.WaitGroup
	p.cached.Store(0)
	end := time.Now().Add(p.timeMax)
	for range min(len(u.Seeks), prefetchesAtOnce) {
		readers.Go(func() {
			for {
				i, began := int(taken.Add(1)-1), time.Now()
				if i >= len(u.Seeks) || size.Load() >= mvcc.PrefetchBytesMax || began.After(end) {
					return
				}
				read := u.Read(r, i)
				p.count(timedRead{time.Since(began), read})
				p.cached.Add(1)
				p.total.Add(1)
				size.Add(int64(read))
			}
		})
	}
	readers.Wait()
	p.cached.Add(-int64(u.Keep())) // the owner won't read these
}

// noteNeed ends prefetching once requests need nothing from the disk any more.
func (p *prefetcher) noteNeed(u *mvcc.PrefetchSet) {
	if len(u.Seeks) > 0 {
		p.passed = 0
	} else if p.passed += u.Passed(); p.passed >= passedToEnd {
		p.passed = 0
		p.slow.Store(false)
	}
}

// timedEngine tells a prefetcher of the reads that may wait for the disk one by one.
type timedEngine struct {
	engine.Engine
	prefetcher *prefetcher
}

// Get implements engine.Reader.
func (e timedEngine) Get(key []byte) ([]byte, error) {
	began := time.Now()
	value, err := e.Engine.Get(key)
	e.prefetcher.observe(timedRead{time.Since(began), len(value)})
	return value, err
}

// SeekPrefix implements engine.Reader.
func (e timedEngine) SeekPrefix(prefix, seek []byte) (key, value []byte, err error) {
	began := time.Now()
	key, value, err = e.Engine.SeekPrefix(prefix, seek)
	e.prefetcher.observe(timedRead{time.Since(began), len(value)})
	return key, value, err
}

// NewIter implements engine.Reader.
func (e timedEngine) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := e.Engine.NewIter(lower, upper)
	if err != nil {
		return nil, err
	}
	return &timedIterator{it, e.prefetcher}, nil
}

// timedIterator tells a prefetcher of the values that take a read of their own.
type timedIterator struct {
	engine.Iterator
	prefetcher *prefetcher
}

// Value implements engine.Iterator.
func (it *timedIterator) Value() []byte {
	if it.ValueBytes() < engine.ApartBytes {
		return it.Iterator.Value()
	}
	began := time.Now()
	value := it.Iterator.Value()
	it.prefetcher.observe(timedRead{time.Since(began), len(value)})
	return value
}

// prefetchingIterator prefetches the long values ahead of it. It only moves forward.
type prefetchingIterator struct {
	timedIterator
	reader engine.Reader
	// ahead is the part of its span after what was prefetched.
	ahead keyspace.Span
}

// iterate returns an iterator over a span whose values are all going to be read in order.
func (p *prefetcher) iterate(r engine.Reader, span keyspace.Span) (engine.Iterator, error) {
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return nil, err
	}
	return &prefetchingIterator{timedIterator{it, p}, r, span}, nil
}

// Value implements engine.Iterator.
func (it *prefetchingIterator) Value() []byte {
	a, long := &it.ahead, it.ValueBytes() >= engine.ApartBytes
	if long && a.Start != nil && bytes.Compare(it.Key(), a.Start) >= 0 {
		it.prefetcher.fetch(it.reader, func(u *mvcc.PrefetchSet) {
			a.Start = u.AddSpan(it.reader, keyspace.Span{Start: it.Key(), End: a.End})
		})
	}
	return it.timedIterator.Value()
}
