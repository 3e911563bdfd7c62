package keyspace

import (
	"encoding/binary"

	"github.com/miruvor/miruvor/internal/kv"
)

// AppendRecord appends the value of a record of the cluster.
func AppendRecord(buf []byte, r kv.Record) []byte {
	return append(binary.AppendUvarint(buf, r.Version), r.Data...)
}

// ParseRecord is the inverse of AppendRecord. The data aliases b.
func ParseRecord(b []byte) (kv.Record, error) {
	version, n := binary.Uvarint(b)
	if n <= 0 || version == 0 {
		return kv.Record{}, corrupt("not a record of the cluster", b)
	}
	return kv.Record{Version: version, Data: b[n:]}, nil
}
