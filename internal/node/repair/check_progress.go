package repair

import (
	"errors"
	"io/fs"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// progress counts the bytes that a check has read. A check reads the log once and the
// engine twice: its files, then their contents.
type progress struct {
	tell  func(done, total int64)
	sizes map[string]int64
	total int64
	// finished counts the bytes of finished parts, current the bytes of the current
	// one. reported is the last reported total.
	finished, current, reported int64
}

// measure prepares to check the log and the engine.
func (c *checker) measure(tell func(done, total int64)) (*progress, error) {
	if tell == nil {
		tell = func(int64, int64) {}
	}
	p := &progress{tell: tell, sizes: map[string]int64{}}
	for _, part := range []string{datadir.LogDir, datadir.EngineDir} {
		dir := c.join(part)
		size, err := c.size(dir)
		if err != nil {
			return nil, err
		}
		p.sizes[dir] = size
	}
	p.total = p.sizes[c.join(datadir.LogDir)] + 2*p.sizes[c.join(datadir.EngineDir)]
	return p, nil
}

// size returns the total size of a directory's files, 0 if it does not exist.
func (c *checker) size(dir string) (int64, error) {
	names, err := c.fs.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	sum := int64(0)
	for _, name := range names {
		info, statErr := c.fs.Stat(c.fs.PathJoin(dir, name))
		if statErr != nil {
			return 0, statErr
		}
		sum += info.Size()
	}
	return sum, err
}

// finish ends a pass over a directory.
func (p *progress) finish(dir string) {
	p.finished += p.sizes[dir]
	p.current = 0
	p.report(p.finished)
}

// read counts bytes of the pass under way, which is the last one. It may be
// more than the files have, since they are compressed.
func (p *progress) read(n int) {
	const step = 1 << 20
	p.current += int64(n)
	if at := min(p.finished+p.current, p.total); at >= p.reported+step {
		p.report(at)
	}
}

func (p *progress) report(done int64) {
	p.reported = done
	p.tell(done, p.total)
}

// reader returns r with a counter of the pairs that its iterators pass.
func (p *progress) reader(r engine.Reader) engine.Reader { return countingReader{r, p} }

type countingReader struct {
	engine.Reader
	p *progress
}

func (r countingReader) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := r.Reader.NewIter(lower, upper)
	return countingIterator{it, r.p}, err
}

type countingIterator struct {
	engine.Iterator
	p *progress
}

func (it countingIterator) Next() bool {
	if !it.Iterator.Next() {
		return false
	}
	it.p.read(len(it.Key()) + it.ValueBytes())
	return true
}
