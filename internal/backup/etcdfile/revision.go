package etcdfile

import (
	"encoding/binary"
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// A revision in the database is 8 bytes big-endian, '_', and the place of the change in
// its transaction, 8 bytes too. A 't' after it marks a deletion.
const (
	revisionBytes = 17
	separator     = '_'
	deletion      = 't'
)

func appendRevision(buf []byte, rev kv.Revision, place uint32, deleted bool) []byte {
	buf = binary.BigEndian.AppendUint64(buf, uint64(rev))
	buf = append(buf, separator)
	buf = binary.BigEndian.AppendUint64(buf, uint64(place))
	if deleted {
		buf = append(buf, deletion)
	}
	return buf
}

func parseRevision(b []byte) (rev kv.Revision, place uint32, deleted, ok bool) {
	deleted = len(b) == revisionBytes+1 && b[revisionBytes] == deletion
	if len(b) != revisionBytes && !deleted || b[8] != separator {
		return 0, 0, false, false
	}
	main, sub := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[9:])
	ok = main <= uint64(kv.RevisionMax) && sub <= math.MaxUint32
	return kv.Revision(main), uint32(sub), deleted, ok
}
