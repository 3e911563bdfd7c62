package versions

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"os"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// Table is a Source without history, in a temporary file. It holds keys that can be read only once,
// such as an upload, or only for a short time, such as the past of a store. Once it is filled,
// several goroutines may read it. The caller closes it.
type Table struct {
	temp Temp
	head Head
	// file is nil as long as all keys fit into the open block.
	file   *os.File
	blocks []block
	// open has the records after the last block, and openKey is the first key among them.
	open, openKey []byte
	leases        []kv.Lease
}

// block is a run of records in the file.
type block struct {
	firstKey   []byte
	start, end int64
	crc        uint32
}

// blockBytes is about the size of a block, which is also a page of Keys.
const blockBytes = 256 << 10

// NewTable returns an empty table for the keys of a revision.
func NewTable(temp Temp, at kv.Revision) *Table {
	return &Table{temp: temp, head: Head{Revision: at, Floor: at + 1}}
}

// Add copies a key, which must be above all earlier ones.
func (t *Table) Add(k *kv.KeyValue) error {
	if len(t.open) == 0 {
		t.openKey = bytes.Clone(k.Key)
	}
	t.open = appendRecord(t.open, k)
	t.head.Bytes += int64(len(k.Key) + len(k.Value))
	if len(t.open) < blockBytes {
		return nil
	}
	return t.writeBlock()
}

// writeBlock moves the open block to the end of the file.
func (t *Table) writeBlock() (err error) {
	b := block{firstKey: t.openKey, crc: crc32.ChecksumIEEE(t.open)}
	if t.file != nil {
		b.start = t.blocks[len(t.blocks)-1].end
	} else if t.file, err = filesort.Temporary(t.temp.Dir); err != nil {
		return err
	}
	b.end = b.start + int64(len(t.open))
	_, err = t.file.Write(t.open)
	t.blocks, t.open = append(t.blocks, b), t.open[:0]
	if err != nil {
		return err
	}
	return t.temp.Check()
}

// AddLease copies a lease. Leases come in stored order.
func (t *Table) AddLease(l *kv.Lease) error {
	t.leases = append(t.leases, *l)
	return nil
}

// Head implements Source.
func (t *Table) Head() Head { return t.head }

// Keys implements Source. It reads only the blocks that may have keys of the range.
func (t *Table) Keys(ctx context.Context, keys kv.Range, visit func([]kv.KeyValue) error) error {
	isAbove := func(i int) bool { return bytes.Compare(t.blocks[i].firstKey, keys.Start) > 0 }
	for i := max(sort.Search(len(t.blocks), isAbove)-1, 0); i <= len(t.blocks); i++ {
		all, err := t.readBlock(ctx, i)
		if err != nil || len(all) == 0 {
			return err
		}
		isLast := keys.End != nil && bytes.Compare(all[len(all)-1].Key, keys.End) >= 0
		page := slices.DeleteFunc(all, func(k kv.KeyValue) bool { return !keys.Contains(k.Key) })
		if len(page) > 0 {
			err = visit(page)
		}
		if err != nil || isLast {
			return err
		}
	}
	return nil
}

// readBlock returns the keys of a block in new memory. The open block comes after all others.
func (t *Table) readBlock(ctx context.Context, i int) (page []kv.KeyValue, err error) {
	var data []byte
	if i == len(t.blocks) {
		data = bytes.Clone(t.open)
	} else {
		b := t.blocks[i]
		data = make([]byte, b.end-b.start)
		if _, err = t.file.ReadAt(data, b.start); err == nil && crc32.ChecksumIEEE(data) != b.crc {
			err = errDamaged
		}
	}
	for len(data) > 0 && err == nil {
		var k kv.KeyValue
		k, data, err = cutRecord(data)
		page = append(page, k)
	}
	return page, cmp.Or(err, ctx.Err())
}

// ByRevision implements Source.
func (t *Table) ByRevision(ctx context.Context, visit func([]kv.Event) error) error {
	return keysByRevision(ctx, t.temp, t.Keys, visit)
}

// Leases implements Source.
func (t *Table) Leases(_ context.Context, visit func(*kv.Lease) error) error {
	for _, l := range t.leases {
		if err := visit(&l); err != nil {
			return err
		}
	}
	return nil
}

// Close implements Source.
func (t *Table) Close() {
	if t.file != nil {
		filesort.Discard(t.file)
	}
}

// Save copies the keys and leases of a source into a table.
func Save(ctx context.Context, src Source, temp Temp) (*Table, error) {
	t := NewTable(temp, src.Head().Revision)
	err := src.Keys(ctx, kv.Range{}, func(page []kv.KeyValue) (err error) {
		for i := 0; i < len(page) && err == nil; i++ {
			err = t.Add(&page[i])
		}
		return err
	})
	if err == nil {
		err = src.Leases(ctx, t.AddLease)
	}
	return t.unless(err)
}

// unless returns the table, or closes it and returns an error.
func (t *Table) unless(err error) (*Table, error) {
	if err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

// Newest returns a table of the keys that a source's history leads to, without leases. It is for a
// source that has its versions only by revision.
func Newest(ctx context.Context, src Source, temp Temp) (*Table, error) {
	sorter := filesort.New(temp.Dir)
	defer sorter.Close()
	var order, record []byte
	err := src.ByRevision(ctx, func(events []kv.Event) error {
		for i := range events {
			// The engine's keys sort by key, and then the newest version first. etcd may change a
			// key twice in one revision, so the later event comes first too.
			k := &events[i].KV
			order = keyspace.VersionKey(order[:0], k.Key, k.ModRevision)
			order = binary.BigEndian.AppendUint32(order, ^uint32(i))
			record = appendRecord(record[:0], k)
			if err := sorter.Add(order, record); err != nil {
				return err
			}
		}
		return temp.Check()
	})
	if err != nil {
		return nil, err
	}
	t := NewTable(temp, src.Head().Revision)
	var last []byte
	return t.unless(sorter.Each(func(_, record []byte) error {
		k, _, err := cutRecord(record)
		if err != nil || bytes.Equal(k.Key, last) {
			return err
		}
		last = append(last[:0], k.Key...)
		if k.Version == 0 { // a deletion has only its key and its revision
			return ctx.Err()
		}
		return t.Add(&k)
	}))
}
