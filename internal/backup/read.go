package backup

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// Sink receives the contents of a backup, in the order of the file. Functions may be
// nil. Their arguments are valid during the call only; an error ends the reading.
type Sink struct {
	Begin func(Header) error
	// Users gets the users and roles before all keys, if there are any.
	Users func(*auth.Tables) error
	// Key gets the keys, ascending.
	Key func(*kv.KeyValue) error
	// Change gets the changes of a history, by revision.
	Change func(*kv.Event) error
	// Lease gets the leases, by ID, after all keys. TTL is the remaining time.
	Lease func(*kv.Lease) error
	// Tenant is called before each tenant's section, after the default tenant's keys and leases.
	// It returns the Key, Lease and Void of that section.
	Tenant func(Tenant) Sink
	// Void takes back a tenant's section.
	Void func()
	// Progress is called after each block with the number of bytes read.
	Progress func(bytes int64)
}

// Read reads a whole backup from src, with name for errors, and verifies it. The sink's
// data is only valid if Read returns without an error. Memory is bounded by a block and
// the IDs of the leases.
//
// It returns kv.ErrCorrupt with name and offset for damaged files and others that are not
// backups; kv.ErrInvalid for a newer format, and for files that users mistake for
// backups; and errors of src and the sink.
func Read(name string, src io.Reader, to Sink) (Summary, error) {
	r := &reader{name: name, src: src, sink: to, sum: sha256.New()}
	if err := r.run(); err != nil {
		return Summary{}, err
	}
	return r.summary, nil
}

// reader reads a backup.
type reader struct {
	name string
	src  io.Reader
	sink Sink
	sum  hash.Hash
	// isHistory is true if a history is expected.
	isHistory bool
	// at is the offset of the next read.
	at      int64
	format  uint32
	summary Summary
	times   timeline.Line
	// block is the body of the current block, kind the kind of the last one.
	block []byte
	kind  kind
	// last is the current key.
	last   kv.KeyValue
	tables *auth.Tables
	in     section
	// journal is set if a journal is expected.
	journal *journalSink
}

func (r *reader) corrupt(at int64, format string, args ...any) error {
	return fmt.Errorf("%w: %s: offset %d: %s", kv.ErrCorrupt, r.name, at,
		fmt.Sprintf(format, args...))
}

// fill reads as many bytes as buf has, and counts them in the checksum.
func (r *reader) fill(buf []byte, what string) error {
	n, err := io.ReadFull(r.src, buf)
	return r.filled(buf, n, err, what)
}

// filled handles the result of a read of n bytes into buf.
func (r *reader) filled(buf []byte, n int, err error, what string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return r.corrupt(r.at+int64(n), "it ends here, inside %s: the rest was never written, "+
			"or not copied", what)
	}
	if err != nil {
		return fmt.Errorf("%s: offset %d: %w", r.name, r.at+int64(n), err)
	}
	r.sum.Write(buf) // never fails
	r.at += int64(n)
	return nil
}

func (r *reader) run() error {
	if err := r.header(); err != nil {
		return err
	}
	for r.kind != kindEnd {
		if err := r.next(); err != nil {
			return err
		}
		if r.sink.Progress != nil {
			r.sink.Progress(r.at)
		}
	}
	return r.seal()
}

func (r *reader) header() error {
	var buf [headerBytes]byte
	n, err := io.ReadFull(r.src, buf[:])
	if n > 0 || errors.Is(err, io.EOF) {
		if err := r.foreign(buf[:n]); err != nil {
			return err
		}
	}
	if err := r.filled(buf[:], n, err, "the header"); err != nil {
		return err
	}
	h, format, problem := decodeHeader(buf[:])
	newest := uint32(versionNamed)
	if r.isHistory {
		newest = versionTimes
	}
	if format > newest {
		return kv.Invalid("%s has format %d, this version understands up to %d; "+
			"it was written by a newer version", r.name, format, newest)
	}
	switch {
	case problem != "":
		return r.corrupt(0, "%s", problem)
	case format == versionJournal && r.journal == nil:
		return r.notBackup()
	case format != versionJournal && r.journal != nil:
		return r.corrupt(0, "this is not a journal")
	}
	r.summary.Header, r.format = h, format
	r.in = section{Tenant: Tenant{Revision: h.Revision}, to: r.sink, leased: map[kv.LeaseID]bool{}}
	r.in.after = h.After
	if r.sink.Begin == nil {
		return nil
	}
	return r.sink.Begin(h)
}

// next reads a block.
func (r *reader) next() error {
	start := r.at
	var head [blockHeaderBytes]byte
	if err := r.fill(head[:], "a block's header"); err != nil {
		return err
	}
	h, problem := decodeBlockHeader(head[:])
	switch {
	case problem != "":
		return r.corrupt(start, "%s", problem)
	case !h.kind.mayFollow(r.kind, r.format):
		return r.corrupt(start, "a block stands where it does not belong")
	}
	if err := r.body(int(h.size)); err != nil {
		return err
	}
	crc := crc32.Checksum(head[:blockHeaderBytes-4], castagnoli)
	if crc32.Update(crc, castagnoli, r.block) != h.crc {
		return r.corrupt(start, "the block's checksum does not match")
	}
	r.kind = h.kind
	if r.kind == kindKeys && r.in.Section == 0 {
		r.summary.KeysCRC = crc32.Update(r.summary.KeysCRC, castagnoli, r.block)
	}
	return r.records(start+blockHeaderBytes, int(h.records))
}

// body reads the body of a block. It allocates as data arrives, rather than trusting size.
func (r *reader) body(size int) error {
	const step = 1 << 20
	r.block = r.block[:0]
	for len(r.block) < size {
		n := min(step, size-len(r.block))
		r.block = append(r.block, make([]byte, n)...)
		if err := r.fill(r.block[len(r.block)-n:], "a block"); err != nil {
			return err
		}
	}
	return nil
}

// records passes the records in the block to the sink. The block's body begins at
// start.
func (r *reader) records(start int64, count int) error {
	d := &decoder{buf: r.block}
	for range count {
		at := start + int64(len(r.block)-len(d.buf))
		var err error
		switch {
		case r.kind == kindKeys && (r.isHistory || r.journal != nil):
			err = r.change(d)
		case r.kind == kindKeys:
			err = r.key(d)
		case r.kind == kindTimes:
			r.readTimes(d)
		case r.kind == kindUsers:
			err = r.users(d)
		case r.kind == kindTenant:
			r.beginTenant(d)
		case r.kind == kindOwner:
			r.summary.Owner = decodeOwner(d)
		case r.kind == kindCatalog:
			r.readCatalog(d)
		case r.kind == kindSpan:
			r.beginSpan(d)
		case r.kind == kindVoid:
			r.voidTenant(d)
		default:
			err = r.lease(d)
		}
		if d.problem != "" {
			return r.corrupt(at, "%s", d.problem)
		}
		if err != nil {
			return err
		}
	}
	if r.kind == kindEnd {
		return r.end(d, start)
	}
	if n := len(d.buf); n > 0 {
		return r.corrupt(r.at-int64(n), "the block goes on after its records")
	}
	return nil
}

func (r *reader) users(d *decoder) error {
	t := decodeUsers(d)
	if d.problem != "" {
		return nil
	}
	r.tables = t
	r.summary.noteUsers(t)
	if r.sink.Users == nil {
		return nil
	}
	return r.sink.Users(t)
}

func (r *reader) key(d *decoder) error {
	r.last = decodeKey(d)
	k := &r.last
	if k.ModRevision > r.in.Revision {
		d.fail("mod revision is above that of the backup")
	}
	if bytes.Compare(k.Key, r.in.lastKey) <= 0 {
		d.fail("key is not above the one before")
	}
	if d.problem != "" {
		return nil
	}
	r.in.lastKey = append(r.in.lastKey[:0], k.Key...)
	r.in.keys++
	if k.Lease != 0 {
		r.in.leased[k.Lease] = true
	}
	if r.in.to.Key == nil {
		return nil
	}
	return r.in.to.Key(k)
}

func (r *reader) lease(d *decoder) error {
	l := decodeLease(d)
	if l.ID.CompareStored(r.in.lastLease) <= 0 {
		d.fail("lease is not above the one before")
	}
	if d.problem != "" {
		return nil
	}
	r.in.lastLease = l.ID
	r.in.leases++
	delete(r.in.leased, l.ID)
	if r.in.to.Lease == nil {
		return nil
	}
	return r.in.to.Lease(&l)
}

// end checks the last block, whose body begins at start.
func (r *reader) end(d *decoder, start int64) error {
	keys, leases := decodeEnd(d)
	r.endSection(d)
	switch {
	case d.problem != "":
		return r.corrupt(start, "%s", d.problem)
	case keys != r.summary.Keys || leases != r.summary.Leases:
		return r.corrupt(start, "there are %d keys and %d leases, there should be %d and %d",
			r.summary.Keys, r.summary.Leases, keys, leases)
	case r.at%sectorBytes != 0:
		return r.corrupt(start, "the padding does not end at a multiple of %d", sectorBytes)
	}
	return nil
}

// seal checks the checksum, and that the file ends after it.
func (r *reader) seal() error {
	r.sum.Sum(r.summary.Checksum[:0])
	var found [sealBytes]byte
	at := r.at
	if err := r.fill(found[:], "its checksum"); err != nil {
		return err
	}
	if found != r.summary.Checksum {
		return r.corrupt(at, "the file's SHA-256 does not match")
	}
	switch _, err := io.ReadFull(r.src, make([]byte, 1)); {
	case err == nil:
		return r.corrupt(r.at, "the file goes on after its end")
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%s: offset %d: %w", r.name, r.at, err)
	}
	r.summary.Bytes = r.at
	return nil
}
