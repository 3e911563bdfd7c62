package backup

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"math"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// decoder reads the fields of a body. Errors are sticky: after a malformed byte, problem
// is set and all reads return zeros. Byte slices that it returns alias buf.
type decoder struct {
	buf     []byte
	problem string
}

func (d *decoder) fail(problem string) {
	if d.problem == "" {
		d.problem = problem
	}
	d.buf = nil
}

// uint reads a number from least to most, in its shortest form.
func (d *decoder) uint(field string, least, most uint64) uint64 {
	v, n := binary.Uvarint(d.buf)
	switch {
	case n <= 0:
		d.fail(field + " is cut off or too long")
		return 0
	case n > 1 && d.buf[n-1] == 0:
		d.fail(field + " is not in its shortest form")
		return 0
	case v < least || v > most:
		d.fail(field + " is out of bounds")
		return 0
	}
	d.buf = d.buf[n:]
	return v
}

func (d *decoder) revision(field string, least kv.Revision) kv.Revision {
	return kv.Revision(d.uint(field, uint64(least), uint64(kv.RevisionMax)))
}

func (d *decoder) bytes(field string, least, most uint64) []byte {
	n := d.uint("length of the "+field, least, most)
	if n > uint64(len(d.buf)) {
		d.fail(field + " is cut off")
	}
	if d.problem != "" {
		return nil
	}
	v := d.buf[:n:n]
	d.buf = d.buf[n:]
	return v
}

// decodeUsers decodes the users and roles, the only content of d.
func decodeUsers(d *decoder) *auth.Tables {
	t := &auth.Tables{}
	err := json.Unmarshal(d.buf, t)
	if again, err2 := appendUsers(nil, t); err != nil || err2 != nil || !bytes.Equal(again, d.buf) {
		d.fail("the users and roles have a form that this version does not know")
	}
	d.buf = nil
	return t
}

// decodeOwner reads the only record of its block.
func decodeOwner(d *decoder) *auth.TenantSettings {
	s := &auth.TenantSettings{}
	if json.Unmarshal(d.buf, s) != nil || tenancy.CheckName(s.Name) != nil {
		d.fail("the tenant's settings have a form that this version does not know")
	}
	d.buf = nil
	return s
}

// decodeKey reads a key.
func decodeKey(d *decoder) kv.KeyValue {
	var k kv.KeyValue
	k.Key = d.bytes("key", 1, keyBytesMax)
	k.CreateRevision = d.revision("create revision", kv.FirstRevision+1)
	k.ModRevision = k.CreateRevision + d.revision("mod revision", 0)
	k.Version = int64(d.uint("version", 1, uint64(kv.RevisionMax)))
	k.Lease = kv.LeaseID(d.uint("lease", 0, math.MaxUint64))
	k.Value = d.bytes("value", 0, valueBytesMax)
	if (k.Version == 1) != (k.CreateRevision == k.ModRevision) {
		d.fail("version and revisions contradict each other")
	}
	return k
}

// decodeChange reads a change.
func decodeChange(d *decoder) kv.Event {
	deleted := d.revision("revision", 0)
	if deleted == 0 {
		return kv.Event{KV: decodeKey(d)}
	}
	key := d.bytes("key", 1, keyBytesMax)
	return kv.Event{KV: kv.KeyValue{Key: key, ModRevision: deleted}, Deleted: true}
}

// decodeLease reads a lease.
func decodeLease(d *decoder) kv.Lease {
	var l kv.Lease
	l.ID = kv.LeaseID(d.uint("lease", 1, math.MaxUint64))
	l.Granted = int64(d.uint("time to live", kv.LeaseTTLMin, kv.LeaseTTLMax))
	l.TTL = int64(d.uint("time left", 0, uint64(l.Granted)))
	return l
}

// decodeEnd reads the counts and the padding.
func decodeEnd(d *decoder) (keys, leases int64) {
	keys = int64(d.uint("number of keys", 0, 1<<62))
	leases = int64(d.uint("number of leases", 0, 1<<62))
	if len(bytes.Trim(d.buf, "\x00")) > 0 {
		d.fail("padding is not zero")
	}
	if len(d.buf) >= sectorBytes {
		d.fail("padding is too long")
	}
	d.buf = nil
	return keys, leases
}

// decodeHeader decodes the header of a file; problem is "" if it is valid.
func decodeHeader(buf []byte) (h Header, format uint32, problem string) {
	le := binary.LittleEndian
	format = le.Uint32(buf[8:])
	if format == versionNamed && string(buf[:8]) == magic {
		format, h.History = le.Uint32(buf[12:]), kv.HistoryID(le.Uint64(buf[52:]))
	}
	switch {
	case string(buf[:8]) != magic && string(buf[:8]) != historyMagic:
		return h, 0, "this is not a backup"
	case format < versionPlain || format > versionJournal,
		format == versionTimes && string(buf[:8]) == magic:
		return h, format, "unknown format"
	case crc32.Checksum(buf[:headerBytes-4], castagnoli) != le.Uint32(buf[headerBytes-4:]):
		return h, format, "the header's checksum does not match"
	}
	h.Cluster = kv.ClusterID(le.Uint64(buf[16:]))
	h.Revision = kv.Revision(le.Uint64(buf[24:]))
	h.Time = milliTime(int64(le.Uint64(buf[32:])))
	if string(buf[:8]) == historyMagic {
		h.After, h.NextKeysCRC = kv.Revision(le.Uint64(buf[40:])), le.Uint32(buf[48:])
	}
	if h.After < 0 || h.Revision <= h.After || h.Revision > kv.RevisionMax {
		return h, format, "the revision is out of bounds"
	}
	if !bytes.Equal(appendHeader(nil, h, format), buf) {
		return h, format, "the header has bytes that mean nothing"
	}
	return h, format, ""
}

// decodeBlockHeader decodes the header of a block.
func decodeBlockHeader(buf []byte) (h blockHeader, problem string) {
	le := binary.LittleEndian
	h = blockHeader{
		size: le.Uint32(buf), kind: kind(buf[4]),
		records: le.Uint32(buf[8:]), crc: le.Uint32(buf[12:]),
	}
	switch {
	case h.kind < kindKeys || h.kind > kindSpan || buf[5]|buf[6]|buf[7] != 0:
		return h, "this is not a block"
	case h.size == 0 || h.size > blockBytesMax:
		return h, "the block's size is out of bounds"
	case (h.kind == kindEnd) != (h.records == 0):
		return h, "the block's number of records is out of bounds"
	}
	return h, ""
}
