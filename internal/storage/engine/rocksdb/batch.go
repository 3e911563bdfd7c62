//go:build rocksdb

package rocksdb

// #include "binding.h"
import "C"

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A batch has RocksDB's encoding, which is Pebble's too: a header of a sequence number that
// RocksDB sets and the number of writes, then each write as its kind and its operands with
// their lengths.
const (
	headerBytes = 12
	countOffset = 8

	kindDelete      = 0x0
	kindSet         = 0x1
	kindDeleteRange = 0xf

	// batchBytesMax bounds a batch.
	batchBytesMax = 1 << 30
	// keptBytesMax is the largest buffer that is pooled.
	keptBytesMax = 1 << 20
)

var errBatchUsed = errors.New("rocksdb: batch was already committed or closed")

// batch implements engine.Batch.
type batch struct {
	engine *Engine
	data   *[]byte // nil once used
	count  uint32
}

var buffers = sync.Pool{New: func() any {
	b := make([]byte, headerBytes, 4<<10)
	return &b
}}

// NewBatch implements engine.Engine.
func (e *Engine) NewBatch() engine.Batch { return e.newBatch() }

func (e *Engine) newBatch() *batch {
	return &batch{engine: e, data: buffers.Get().(*[]byte)}
}

// add appends a write of one or two operands. The second is head followed by tail.
func (b *batch) add(kind byte, first, head, tail []byte) error {
	if b.data == nil {
		return errBatchUsed
	}
	data, secondBytes := *b.data, len(head)+len(tail)
	if len(data)+len(first)+secondBytes > batchBytesMax {
		return fmt.Errorf("%w: batch of more than %d bytes", kv.ErrTooLarge, batchBytesMax)
	}
	data = append(data, kind)
	data = append(binary.AppendUvarint(data, uint64(len(first))), first...)
	if kind != kindDelete {
		data = append(append(binary.AppendUvarint(data, uint64(secondBytes)), head...), tail...)
	}
	*b.data = data
	b.count++
	return nil
}

func (b *batch) Set(key, value []byte) error { return b.add(kindSet, key, value, nil) }

func (b *batch) SetJoined(key, head, tail []byte) error { return b.add(kindSet, key, head, tail) }

func (b *batch) Delete(key []byte) error { return b.add(kindDelete, key, nil, nil) }

func (b *batch) DeleteRange(start, end []byte) error {
	if bytes.Compare(start, end) >= 0 {
		return nil
	}
	b.engine.sealBefore(start, end)
	return b.add(kindDeleteRange, start, end, nil)
}

// coveredMax is about how many keys a range deletion may cover in its own memtable. Each seek into
// or before them steps over all of them, while it skips those of older memtables at once.
const coveredMax = 512

func (e *Engine) sealBefore(start, end []byte) {
	if e.enter() != nil {
		return
	}
	defer e.leave()
	r := C.rocks_seal(e.db, chars(start), C.size_t(len(start)), chars(end), C.size_t(len(end)),
		coveredMax)
	_ = e.wrap(r, "flush") // the commit then fails too
}

func (b *batch) Empty() bool { return b.data == nil || b.count == 0 }

func (b *batch) Size() int {
	if b.Empty() {
		return 0
	}
	return len(*b.data)
}

func (b *batch) Commit() error {
	if b.data == nil {
		return errBatchUsed
	}
	defer b.release()
	err := b.write()
	if err != nil && !errors.Is(err, kv.ErrStopped) {
		// RocksDB refuses commits after a failed flush. The owner is about to stop:
		// callers wait for that, as in a write stall.
		b.engine.events.fail(err)
		<-b.engine.events.ended
	}
	return err
}

func (b *batch) write() error {
	if err := b.engine.enter(); err != nil {
		return err
	}
	defer b.engine.leave()
	if b.count == 0 {
		return nil
	}
	data := *b.data
	clear(data[:countOffset])
	binary.LittleEndian.PutUint32(data[countOffset:], b.count)
	b.engine.events.unflushed.Add(int64(len(data)))
	return b.engine.wrap(C.rocks_write(b.engine.db, chars(data), C.size_t(len(data))), "commit")
}

func (b *batch) Close() error {
	b.release()
	return nil
}

// release gives the buffer back.
func (b *batch) release() {
	if b.data == nil {
		return
	}
	if cap(*b.data) <= keptBytesMax {
		*b.data = (*b.data)[:headerBytes]
		buffers.Put(b.data)
	}
	b.data = nil
}
