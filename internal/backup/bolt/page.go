package bolt

import (
	"encoding/binary"
	"hash/fnv"
)

// All numbers are little-endian: bbolt uses the byte order of its machine, and etcd
// runs on no other.
//
//	page            branch element       leaf element
//	0  8  id        0  4  position       0  4  flags
//	8  2  flags     4  4  key bytes      4  4  position
//	10 2  elements  8  8  page           8  4  key bytes
//	12 4  overflow                       12 4  value bytes
//
// A position is relative to the start of its element. An oversized page continues in the
// following pages; overflow is their number.
const (
	pageHeaderBytes = 16
	elementBytes    = 16

	flagBranch   = 0x01
	flagLeaf     = 0x02
	flagMeta     = 0x04
	flagFreelist = 0x10

	// elementBucket marks an element of the root whose value is a bucket: the page of its
	// root and a counter, 8 bytes each. If the page is 0, the bucket's only page follows
	// inline.
	elementBucket = 0x01
	bucketBytes   = 16
)

// The layout of a meta page, after the page header:
//
//	0  4  magic       16 8  root page      40 8  number of pages
//	4  4  version     24 8  a counter      48 8  transaction
//	8  4  page size   32 8  free list      56 8  FNV-1a of all before
//	12 4  zero
const (
	magic     = 0xED0CDAED
	version   = 2
	metaBytes = 64
)

// MagicOffset is where a file has Magic.
const MagicOffset = pageHeaderBytes

// Magic is how a database is recognized.
const Magic = "\xed\xda\x0c\xed"

type meta struct {
	pageBytes   uint32
	root, free  uint64
	pages       uint64
	transaction uint64
}

func appendPageHeader(buf []byte, id uint64, flags uint16, count int, overflow uint32) []byte {
	buf = binary.LittleEndian.AppendUint64(buf, id)
	buf = binary.LittleEndian.AppendUint16(buf, flags)
	buf = binary.LittleEndian.AppendUint16(buf, uint16(count))
	return binary.LittleEndian.AppendUint32(buf, overflow)
}

func appendMeta(buf []byte, m *meta) []byte {
	start, le := len(buf), binary.LittleEndian
	buf = le.AppendUint32(buf, magic)
	buf = le.AppendUint32(buf, version)
	buf = le.AppendUint32(buf, m.pageBytes)
	buf = le.AppendUint32(buf, 0)
	buf = le.AppendUint64(buf, m.root)
	buf = le.AppendUint64(buf, 0)
	buf = le.AppendUint64(buf, m.free)
	buf = le.AppendUint64(buf, m.pages)
	buf = le.AppendUint64(buf, m.transaction)
	return le.AppendUint64(buf, sumOf(buf[start:]))
}

// parseMeta parses a meta page after its header. ok is false if it is invalid.
func parseMeta(b []byte) (m meta, ok bool) {
	le := binary.LittleEndian
	if len(b) < metaBytes || le.Uint32(b) != magic || le.Uint32(b[4:]) != version ||
		le.Uint64(b[metaBytes-8:]) != sumOf(b[:metaBytes-8]) {
		return m, false
	}
	return meta{
		pageBytes: le.Uint32(b[8:]), root: le.Uint64(b[16:]), free: le.Uint64(b[32:]),
		pages: le.Uint64(b[40:]), transaction: le.Uint64(b[48:]),
	}, true
}

func sumOf(b []byte) uint64 {
	h := fnv.New64a()
	h.Write(b) // never fails
	return h.Sum64()
}
