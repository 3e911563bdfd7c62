package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// ListVersions asks a shard's leader for stored versions without their values, as many as it reads
// in a time slice. The leader keeps no state between two pages.
type ListVersions struct {
	Keys kv.Range
	// At is an assigned revision. The leader first waits for all writes up to it. The page may
	// have later ones too.
	At kv.Revision
	// ByRevision lists the history backwards, from below Before down to and including Oldest.
	// Otherwise the order is by key, and each key's newest version comes first. Before, unless
	// zero, then applies to the key Keys.Start alone.
	ByRevision bool
	Before     EventPosition
	Oldest     kv.Revision
}

// VersionPage answers ListVersions.
type VersionPage struct {
	Versions []Version
	// Next is Before for the next page, zero after the last. In key order, that page starts at
	// the last key of this one.
	Next EventPosition
	// End is that of the requested keys. The sender's worker cuts them off at the shard's border.
	End []byte
	// Compacted is the compaction floor. In key order, versions that it hides are listed until
	// they are swept.
	Compacted kv.Revision
}

// Version describes a put or a deletion of a key.
type Version struct {
	Key      []byte
	Revision kv.Revision
	// Newest is the revision of the key's last write. It is set with ByRevision.
	Newest kv.Revision
	// ValueBytes is set in key order. For a value of a KiB or more it may be off by a few bytes.
	ValueBytes uint32
	Deleted    bool
}

const (
	listVersionsStart      = 1<<2 | kindBytes
	listVersionsEnd        = 2<<2 | kindBytes
	listVersionsAt         = 3<<2 | kindUint
	listVersionsByRevision = 4<<2 | kindUint
	listVersionsBefore     = 5<<2 | kindUint
	listVersionsBeforeSub  = 6<<2 | kindUint
	listVersionsOldest     = 7<<2 | kindUint

	versionPageVersions  = 1<<2 | kindList
	versionPageNext      = 2<<2 | kindUint
	versionPageNextSub   = 3<<2 | kindUint
	versionPageEnd       = 4<<2 | kindBytes
	versionPageCompacted = 5<<2 | kindUint

	versionKey        = 1<<2 | kindBytes
	versionRevision   = 2<<2 | kindUint
	versionNewest     = 3<<2 | kindUint
	versionValueBytes = 4<<2 | kindUint
	versionDeleted    = 5<<2 | kindUint

	// The size of the shortest element: a version always has its revision.
	versionSizeMin = 3
)

func appendListVersions(buf []byte, q *ListVersions) []byte {
	buf = appendBytes(buf, listVersionsStart, q.Keys.Start)
	buf = appendBytes(buf, listVersionsEnd, q.Keys.End)
	buf = appendUint(buf, listVersionsAt, uint64(q.At))
	buf = appendBool(buf, listVersionsByRevision, q.ByRevision)
	buf = appendUint(buf, listVersionsBefore, uint64(q.Before.Revision))
	buf = appendUint(buf, listVersionsBeforeSub, uint64(q.Before.Sub))
	buf = appendUint(buf, listVersionsOldest, uint64(q.Oldest))
	return appendEnd(buf)
}

func (r *reader) listVersions() *ListVersions {
	out := new(ListVersions)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case listVersionsStart:
			out.Keys.Start = r.bytes()
		case listVersionsEnd:
			out.Keys.End = r.bytes()
		case listVersionsAt:
			out.At = kv.Revision(r.uint())
		case listVersionsByRevision:
			out.ByRevision = r.bool()
		case listVersionsBefore:
			out.Before.Revision = kv.Revision(r.uint())
		case listVersionsBeforeSub:
			out.Before.Sub = uint32(r.uintMax(math.MaxUint32))
		case listVersionsOldest:
			out.Oldest = kv.Revision(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendVersionPage(buf []byte, p *VersionPage) []byte {
	buf = appendElements(buf, versionPageVersions, p.Versions, appendVersion)
	buf = appendUint(buf, versionPageNext, uint64(p.Next.Revision))
	buf = appendUint(buf, versionPageNextSub, uint64(p.Next.Sub))
	buf = appendBytes(buf, versionPageEnd, p.End)
	buf = appendUint(buf, versionPageCompacted, uint64(p.Compacted))
	return appendEnd(buf)
}

func (r *reader) versionPage() *VersionPage {
	out := new(VersionPage)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case versionPageVersions:
			out.Versions = elements(r, versionSizeMin, (*reader).version)
		case versionPageNext:
			out.Next.Revision = kv.Revision(r.uint())
		case versionPageNextSub:
			out.Next.Sub = uint32(r.uintMax(math.MaxUint32))
		case versionPageEnd:
			out.End = r.bytes()
		case versionPageCompacted:
			out.Compacted = kv.Revision(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendVersion(buf []byte, v *Version) []byte {
	buf = appendBytes(buf, versionKey, v.Key)
	buf = appendPresent(buf, versionRevision, new(uint64(v.Revision)))
	buf = appendUint(buf, versionNewest, uint64(v.Newest))
	buf = appendUint(buf, versionValueBytes, uint64(v.ValueBytes))
	buf = appendBool(buf, versionDeleted, v.Deleted)
	return appendEnd(buf)
}

func (r *reader) version(out *Version) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case versionKey:
			out.Key = r.bytes()
		case versionRevision:
			out.Revision = kv.Revision(r.uint())
		case versionNewest:
			out.Newest = kv.Revision(r.uint())
		case versionValueBytes:
			out.ValueBytes = uint32(r.uintMax(math.MaxUint32))
		case versionDeleted:
			out.Deleted = r.bool()
		default:
			r.skip(tag)
		}
	}
}

func versionPageSize(p *VersionPage) int {
	size := len(p.End)
	for i := range p.Versions {
		size += 2*elementOverheadBytes + len(p.Versions[i].Key)
	}
	return size
}
