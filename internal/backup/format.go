package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// The versions of the format; a higher one is refused. versionPlain has no users and
// roles, versionUsers begins with them. versionTimes is for histories: the times of their
// revisions follow the users and roles, if there are any. versionTenants is versionUsers with
// the sections of tenants. versionOwner is versionPlain after the settings of its one tenant.
// versionJournal is for journals: changes of the catalog, and then spans. versionNamed is a backup
// in one of these formats whose header names its kv.History.
const (
	versionPlain   = 1
	versionUsers   = 2
	versionTimes   = 3
	versionTenants = 4
	versionOwner   = 5
	versionJournal = 6
	versionNamed   = 7
)

// magic begins a backup, and historyMagic a history.
const (
	magic        = "MIRUBAK\n"
	historyMagic = "MIRUHIS\n"
)

const (
	headerBytes      = 64
	blockHeaderBytes = 16
	// sectorBytes divides the size of the file without its checksum.
	sectorBytes = 512
	// blockBytesGoal is the size at which a block of keys or leases ends. blockBytesMax
	// is the largest block that a reader accepts: one that was nearly full, and the
	// largest key.
	blockBytesGoal = 1 << 20
	blockBytesMax  = blockBytesGoal + keyBytesMax + valueBytesMax + recordOverhead
	// usersBytesMax is the largest size of a cluster's users and roles.
	usersBytesMax = kv.RecordBytesMax
	// keyBytesMax and valueBytesMax are at least the limits of any node.
	keyBytesMax   = 2 << 20
	valueBytesMax = kv.ValueBytesMax
	// recordOverhead is more than the size of a record's numbers.
	recordOverhead = 64
)

// kind is the kind of a block's records.
type kind byte

const (
	kindKeys    kind = 1
	kindLeases  kind = 2
	kindEnd     kind = 3
	kindUsers   kind = 4
	kindTimes   kind = 5
	kindTenant  kind = 6
	kindVoid    kind = 7
	kindOwner   kind = 8
	kindCatalog kind = 9
	kindSpan    kind = 10
)

// mayFollow reports whether a block may come after one of another kind, 0 for the header.
func (k kind) mayFollow(last kind, format uint32) bool {
	needsTimes := format == versionTimes && (last == 0 || last == kindUsers)
	switch {
	case k == kindCatalog:
		return format == versionJournal && (last == 0 || last == kindCatalog)
	case k == kindSpan:
		return format == versionJournal && last != 0
	case format == versionJournal && (last == 0 || last == kindCatalog):
		return k == kindEnd && last != 0
	case k == kindOwner || last == 0 && format == versionOwner:
		return k == kindOwner && last == 0 && format == versionOwner
	case k == kindUsers:
		return last == 0 && format != versionPlain
	case k == kindTimes || needsTimes:
		return k == kindTimes && needsTimes
	case last == 0:
		return format == versionPlain
	case k == kindTenant || k == kindVoid:
		return format == versionTenants
	case last == kindVoid:
		return k == kindEnd
	}
	return k >= last || last > kindEnd
}

// castagnoli is the polynomial of all checksums except the last.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealBytes is the size of the checksum at the end.
const sealBytes = sha256.Size

// appendHeader appends the first headerBytes of a file:
//
//	0   8  magic                            32  8  time, Unix milliseconds
//	8   4  version, or versionNamed         40  8  After, 0 in a backup
//	12  4  zero, or then the version        48  4  NextKeysCRC, 0 in a backup
//	16  8  cluster                          52  8  zero, or then the history
//	24  8  revision                         60  4  CRC-32C of all before
func appendHeader(buf []byte, h Header, version uint32) []byte {
	start := len(buf)
	if h.After == 0 {
		buf = append(buf, magic...)
	} else {
		buf = append(buf, historyMagic...)
	}
	versions := uint64(version)
	if h.History != 0 {
		versions = versions<<32 | versionNamed
	}
	buf = binary.LittleEndian.AppendUint64(buf, versions)
	buf = binary.LittleEndian.AppendUint64(buf, uint64(h.Cluster))
	buf = binary.LittleEndian.AppendUint64(buf, uint64(h.Revision))
	buf = binary.LittleEndian.AppendUint64(buf, uint64(h.Time.UnixMilli()))
	buf = binary.LittleEndian.AppendUint64(buf, uint64(h.After))
	buf = binary.LittleEndian.AppendUint32(buf, h.NextKeysCRC)
	buf = binary.LittleEndian.AppendUint64(buf, uint64(h.History))
	return binary.LittleEndian.AppendUint32(buf, crc32.Checksum(buf[start:], castagnoli))
}

// blockHeader stands before each block:
//
//	0  4  bytes of the body
//	4  1  kind
//	5  3  zero
//	8  4  records in the body
//	12 4  CRC-32C of the 12 bytes before, and the body
type blockHeader struct {
	size    uint32
	kind    kind
	records uint32
	crc     uint32
}

// appendBlockHeader appends the header of a block with that body.
func appendBlockHeader(buf []byte, k kind, records uint32, body []byte) []byte {
	start := len(buf)
	buf = binary.LittleEndian.AppendUint32(buf, uint32(len(body)))
	buf = append(buf, byte(k), 0, 0, 0)
	buf = binary.LittleEndian.AppendUint32(buf, records)
	crc := crc32.Update(crc32.Checksum(buf[start:], castagnoli), castagnoli, body)
	return binary.LittleEndian.AppendUint32(buf, crc)
}

// appendUsers appends the only record of its block: the JSON of the users and roles, as
// a cluster stores them.
func appendUsers(buf []byte, t *auth.Tables) ([]byte, error) {
	data, err := json.Marshal(t.Portable())
	return append(buf, data...), err
}

// appendKey appends the record of a key. Numbers are uvarints in their shortest form:
// length of the key, key, create revision, mod revision minus create revision, version,
// lease, length of the value, value.
func appendKey(buf []byte, k *kv.KeyValue) []byte {
	buf = appendBytes(buf, k.Key)
	buf = binary.AppendUvarint(buf, uint64(k.CreateRevision))
	buf = binary.AppendUvarint(buf, uint64(k.ModRevision-k.CreateRevision))
	buf = binary.AppendUvarint(buf, uint64(k.Version))
	buf = binary.AppendUvarint(buf, uint64(k.Lease))
	return appendBytes(buf, k.Value)
}

// appendChange appends the record of a change: 0 and the record of the key for a put, or the
// revision, the length of the key and the key for a deletion.
func appendChange(buf []byte, e *kv.Event) []byte {
	if e.Deleted {
		return appendBytes(binary.AppendUvarint(buf, uint64(e.KV.ModRevision)), e.KV.Key)
	}
	return appendKey(append(buf, 0), &e.KV)
}

// appendLease appends the record of a lease: ID, granted seconds, remaining seconds.
func appendLease(buf []byte, l *kv.Lease) []byte {
	buf = binary.AppendUvarint(buf, uint64(l.ID))
	buf = binary.AppendUvarint(buf, uint64(l.Granted))
	return binary.AppendUvarint(buf, uint64(l.TTL))
}

// appendEnd appends the body of the last block: the numbers of keys and leases, and
// zeros up to a whole sector of the file; before is the number of bytes of the file
// before the body.
func appendEnd(buf []byte, keys, leases, before int64) []byte {
	start := len(buf)
	buf = binary.AppendUvarint(buf, uint64(keys))
	buf = binary.AppendUvarint(buf, uint64(leases))
	size := before + int64(len(buf)-start)
	return append(buf, make([]byte, (sectorBytes-size%sectorBytes)%sectorBytes)...)
}

func appendBytes(buf, data []byte) []byte {
	return append(binary.AppendUvarint(buf, uint64(len(data))), data...)
}

func milliTime(ms int64) time.Time { return time.UnixMilli(ms).UTC() }
