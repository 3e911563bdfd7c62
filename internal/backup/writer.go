package backup

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// writer writes a backup to w, block by block. It can't be used after an error.
type writer struct {
	w   io.Writer
	sum hash.Hash
	// written is the size of the file so far.
	written int64
	// body is the current block, and kind the kind of its records.
	body    []byte
	kind    kind
	records uint32
	// main counts the default tenant's records, in those of the current section.
	main counts
	in   *counts
	// head is a buffer.
	head []byte
}

type counts struct {
	keys, leases int64
	keysCRC      uint32
}

// newWriter starts a backup, with users and roles unless they are nil. A history may have times.
func newWriter(
	w io.Writer, h Header, users *auth.Tables, times ...timeline.Sample,
) (_ *writer, err error) {
	b, version := &writer{w: w, sum: sha256.New()}, uint32(versionPlain)
	b.in = &b.main
	if users != nil {
		if b.body, err = appendUsers(nil, users); err != nil {
			return nil, fmt.Errorf("backup: users and roles: %w", err)
		}
		b.records, b.kind, version = 1, kindUsers, versionUsers
		if len(users.Tenants) > 0 && h.After == 0 {
			version = versionTenants
		}
	}
	if len(b.body) > usersBytesMax {
		return nil, fmt.Errorf("backup: %w: users and roles of %d bytes; a backup takes %d",
			kv.ErrTooLarge, len(b.body), usersBytesMax)
	}
	if len(times) > 0 {
		version = versionTimes
	}
	if err := b.write(appendHeader(nil, h, version)); err != nil {
		return nil, err
	}
	if err := b.flush(); err != nil || len(times) == 0 {
		return b, err
	}
	return b, b.single(kindTimes, timeline.Line(times).Encode())
}

// newTenantWriter starts the backup of one tenant.
func newTenantWriter(w io.Writer, h Header, owner *auth.TenantSettings) (*writer, error) {
	b, err := startWriter(w, h, versionOwner)
	if err != nil {
		return nil, err
	}
	return b, b.json(kindOwner, owner)
}

// startWriter writes the header alone.
func startWriter(w io.Writer, h Header, version uint32) (*writer, error) {
	b := &writer{w: w, sum: sha256.New()}
	b.in = &b.main
	return b, b.write(appendHeader(nil, h, version))
}

// json writes a block of one record in JSON.
func (b *writer) json(k kind, v any) error {
	record, err := json.Marshal(v)
	switch {
	case err != nil:
		return err
	case len(record) > blockBytesMax:
		return fmt.Errorf("backup: %w: a record of %d bytes", kv.ErrTooLarge, len(record))
	}
	return b.single(k, record)
}

// single writes a block of one record.
func (b *writer) single(k kind, record []byte) error {
	if err := b.flush(); err != nil {
		return err
	}
	if k == kindTenant || k == kindSpan {
		b.in = &counts{}
	}
	b.body, b.records, b.kind = append(b.body, record...), 1, k
	return b.flush()
}

// Write implements io.Writer, for whole blocks after a flush.
func (b *writer) Write(data []byte) (int, error) { return len(data), b.write(data) }

func (b *writer) write(data []byte) error {
	if _, err := b.w.Write(data); err != nil {
		return fmt.Errorf("backup: at offset %d: %w", b.written, err)
	}
	b.sum.Write(data) // never fails
	b.written += int64(len(data))
	return nil
}

// key adds a key, which must be above the previous one.
func (b *writer) key(k *kv.KeyValue) error {
	b.body = appendKey(b.body, k)
	return b.addedKey(k)
}

// change adds a change to a history. Its revision must not be below the previous one's.
func (b *writer) change(e *kv.Event) error {
	b.body = appendChange(b.body, e)
	return b.addedKey(&e.KV)
}

func (b *writer) addedKey(k *kv.KeyValue) error {
	if len(k.Key) > keyBytesMax || len(k.Value) > valueBytesMax {
		return fmt.Errorf("backup: %w: a key of %d bytes with a value of %d; "+
			"a backup takes %d and %d", kv.ErrTooLarge, len(k.Key), len(k.Value),
			keyBytesMax, valueBytesMax)
	}
	b.in.keys++
	return b.added(kindKeys)
}

// lease adds a lease, in the order of kv.LeaseID.CompareStored. No key may follow.
func (b *writer) lease(l *kv.Lease) error {
	if b.kind == kindKeys {
		if err := b.flush(); err != nil {
			return err
		}
	}
	b.body = appendLease(b.body, l)
	b.in.leases++
	return b.added(kindLeases)
}

func (b *writer) added(k kind) error {
	b.kind = k
	b.records++
	if len(b.body) < blockBytesGoal {
		return nil
	}
	return b.flush()
}

// flush ends the block, unless it is empty.
func (b *writer) flush() error {
	if len(b.body) == 0 {
		return nil
	}
	if b.kind == kindKeys {
		b.in.keysCRC = crc32.Update(b.in.keysCRC, castagnoli, b.body)
	}
	b.head = appendBlockHeader(b.head[:0], b.kind, b.records, b.body)
	if err := b.write(b.head); err != nil {
		return err
	}
	if err := b.write(b.body); err != nil {
		return err
	}
	b.body, b.records, b.kind = b.body[:0], 0, 0
	return nil
}

// finish ends the file.
func (b *writer) finish(s *Summary) error {
	if err := b.flush(); err != nil {
		return err
	}
	b.body = appendEnd(b.body, b.main.keys, b.main.leases, b.written+blockHeaderBytes)
	b.kind = kindEnd
	if err := b.flush(); err != nil {
		return err
	}
	b.sum.Sum(s.Checksum[:0])
	if err := b.write(s.Checksum[:]); err != nil {
		return err
	}
	s.Keys, s.Leases, s.KeysCRC, s.Bytes = b.main.keys, b.main.leases, b.main.keysCRC, b.written
	return nil
}
