// Package filesort is an external merge sort for key-value pairs.
//
// It spills to an unlinked temporary file, so a crash leaves nothing behind:
//
//	Add ──> memory ── when that is full: sort ──> runs in the file ── Each ──> merged
//
// The file takes as much space as all pairs. Each run has a checksum in memory, so Each fails if
// the file was damaged, though it may have visited damaged pairs by then.
package filesort

import (
	"bufio"
	"bytes"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/bits"
	"os"
	"slices"
)

const (
	// memoryDefault is how much is sorted in memory at a time.
	memoryDefault = 32 << 20
	// mergeBytes is the total size of the runs' read buffers.
	mergeBytes                     = 16 << 20
	runBufferMin, runBufferMax int = 4 << 10, 256 << 10
)

// Sorter sorts pairs by their keys. Add comes first, then Each, then Close. One goroutine
// uses it.
type Sorter struct {
	dir string
	// memory limits data, which holds the pairs that are not spilled yet.
	memory int
	data   []byte
	pairs  []place
	file   *os.File
	// runs are the sorted runs in the file. end is the offset after the last.
	runs []*checkedReader
	end  int64
}

// place is where a pair is in the data.
type place struct{ at, keyBytes, valueBytes int }

// New returns a sorter whose file will be in dir.
func New(dir string) *Sorter { return &Sorter{dir: dir, memory: memoryDefault} }

func (s *Sorter) key(p place) []byte { return s.data[p.at : p.at+p.keyBytes] }

func (s *Sorter) value(p place) []byte {
	return s.data[p.at+p.keyBytes : p.at+p.keyBytes+p.valueBytes]
}

// Add adds a pair, which is copied.
func (s *Sorter) Add(key, value []byte) error {
	if size := len(s.data) + len(key) + len(value); size > s.memory && len(s.pairs) > 0 {
		if err := s.spill(); err != nil {
			return err
		}
	}
	s.data = grow(s.data, len(key)+len(value), s.memory)
	s.pairs = append(grow(s.pairs, 1, s.memory), place{len(s.data), len(key), len(value)})
	s.data = append(append(s.data, key...), value...)
	return nil
}

// grow makes room for n more items. It doubles the capacity, up to a limit. Left to itself, append
// adds a quarter at a time, which leaves garbage of five times the final size.
func grow[T any](items []T, n, limit int) []T {
	need := len(items) + n
	if need <= cap(items) || need > limit {
		return items
	}
	return append(make([]T, 0, min(1<<bits.Len(uint(need-1)), limit)), items...)
}

func (s *Sorter) sort() {
	slices.SortFunc(s.pairs, func(a, b place) int { return bytes.Compare(s.key(a), s.key(b)) })
}

// spill writes what is in memory to the file.
func (s *Sorter) spill() error {
	if s.file == nil {
		file, err := Temporary(s.dir)
		if err != nil {
			return err
		}
		s.file = file
	}
	s.sort()
	sum := crc32.NewIEEE()
	out := bufio.NewWriterSize(io.MultiWriter(io.NewOffsetWriter(s.file, s.end), sum), runBufferMax)
	begin := s.end
	var head []byte
	for _, p := range s.pairs {
		head = binary.AppendUvarint(head[:0], uint64(p.keyBytes))
		head = binary.AppendUvarint(head, uint64(p.valueBytes))
		_, err := out.Write(head)
		if err == nil {
			_, err = out.Write(s.data[p.at : p.at+p.keyBytes+p.valueBytes])
		}
		if err != nil {
			return fmt.Errorf("sorting: %w", err)
		}
		s.end += int64(len(head) + p.keyBytes + p.valueBytes)
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("sorting: %w", err)
	}
	s.runs = append(s.runs,
		&checkedReader{from: io.NewSectionReader(s.file, begin, s.end-begin), want: sum.Sum32()})
	s.data, s.pairs = s.data[:0], s.pairs[:0]
	return nil
}

// Each visits all pairs in key order, stopping at the first error. The slices are valid
// only during the call.
func (s *Sorter) Each(visit func(key, value []byte) error) error {
	if len(s.runs) == 0 {
		s.sort()
		for _, p := range s.pairs {
			if err := visit(s.key(p), s.value(p)); err != nil {
				return err
			}
		}
		return nil
	}
	if len(s.pairs) > 0 {
		if err := s.spill(); err != nil {
			return err
		}
	}
	s.data, s.pairs = nil, nil
	var m merge
	size := min(max(mergeBytes/len(s.runs), runBufferMin), runBufferMax)
	for _, from := range s.runs {
		r := &run{from: bufio.NewReaderSize(from, size), bytes: uint64(from.from.Size())}
		if err := r.next(); err != nil {
			return err
		}
		m = append(m, r)
	}
	heap.Init(&m)
	for len(m) > 0 {
		r := m[0]
		if err := visit(r.key, r.value); err != nil {
			return err
		}
		switch err := r.next(); {
		case errors.Is(err, io.EOF):
			heap.Pop(&m)
		case err != nil:
			return err
		default:
			heap.Fix(&m, 0)
		}
	}
	return nil
}

// Close releases the temporary file.
func (s *Sorter) Close() {
	if s.file != nil {
		Discard(s.file)
	}
}

var errDamaged = errors.New("it does not read as it was written")

// checkedReader returns io.EOF only if all bytes before it had the right checksum.
type checkedReader struct {
	from      *io.SectionReader
	sum, want uint32
}

// Read implements io.Reader.
func (c *checkedReader) Read(p []byte) (int, error) {
	n, err := c.from.Read(p)
	c.sum = crc32.Update(c.sum, crc32.IEEETable, p[:n])
	if errors.Is(err, io.EOF) && c.sum != c.want {
		err = errDamaged
	}
	return n, err
}

// run is a cursor over one sorted run.
type run struct {
	from             *bufio.Reader
	bytes            uint64
	key, value, pair []byte
}

// next goes to the next pair, or returns io.EOF.
func (r *run) next() error {
	keyBytes, err := binary.ReadUvarint(r.from)
	if errors.Is(err, io.EOF) {
		return err
	}
	var valueBytes uint64
	if err == nil {
		valueBytes, err = binary.ReadUvarint(r.from)
	}
	if max(keyBytes, valueBytes) > r.bytes {
		err = errDamaged
	}
	if err == nil {
		r.pair = slices.Grow(r.pair[:0], int(keyBytes+valueBytes))[:keyBytes+valueBytes]
		_, err = io.ReadFull(r.from, r.pair)
	}
	if err != nil {
		return fmt.Errorf("sorting: the temporary file: %w", err)
	}
	r.key, r.value = r.pair[:keyBytes], r.pair[keyBytes:]
	return nil
}

// merge is a min-heap of the unfinished runs, by key.
type merge []*run

func (m merge) Len() int           { return len(m) }
func (m merge) Less(i, j int) bool { return bytes.Compare(m[i].key, m[j].key) < 0 }
func (m merge) Swap(i, j int)      { m[i], m[j] = m[j], m[i] }

// Push implements heap.Interface.
func (m *merge) Push(x any) { *m = append(*m, x.(*run)) }

// Pop implements heap.Interface.
func (m *merge) Pop() any {
	last := len(*m) - 1
	r := (*m)[last]
	*m = (*m)[:last]
	return r
}

// Temporary creates a file in dir and unlinks it where the OS allows, so that its space
// is freed even if the process is killed. The caller must call Discard.
func Temporary(dir string) (*os.File, error) {
	file, err := os.CreateTemp(dir, "miruvor-*.unfinished")
	if err == nil {
		_ = os.Remove(file.Name()) // else Discard does
	}
	return file, err
}

// Discard closes and removes a temporary file.
func Discard(file *os.File) {
	_ = file.Close()
	_ = os.Remove(file.Name())
}
