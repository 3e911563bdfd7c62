package keyspace

import "github.com/miruvor/miruvor/internal/kv"

// A tenant's version keys have a mark between the space and the escaped key: two zero bytes, with
// which no escaped key begins, and the ID in groups of 7 bits. These have the high bit set, so that
// they can't look like the end of an escaped key.
const (
	tenantIDBytes   = 5
	tenantMarkBytes = 2 + tenantIDBytes
)

func tenantPrefix(buf []byte, tenant uint64) []byte {
	buf = append(buf, byte(SpaceVersion), escape, escape)
	for i := tenantIDBytes - 1; i >= 0; i-- {
		buf = append(buf, byte(tenant>>(7*i))|0x80)
	}
	return buf
}

// IsDefaultVersion reports whether key lies in the versions of the default tenant, or is their end.
func IsDefaultVersion(key []byte) bool {
	if len(key) == 1 {
		return Space(key[0]) == SpaceVersion+1
	}
	return len(key) > 2 && Space(key[0]) == SpaceVersion && (key[1] != escape || key[2] != escape)
}

// ToTenant appends the key that a tenant has in place of one for which IsDefaultVersion holds.
// It appends any other key as it is. It keeps the order.
func ToTenant(buf []byte, tenant kv.ShardID, key []byte) []byte {
	switch {
	case !tenant.IsTenant() || !IsDefaultVersion(key):
		return append(buf, key...)
	case len(key) == 1:
		return tenantPrefix(buf, uint64(tenant)+1)
	}
	return append(tenantPrefix(buf, uint64(tenant)), key[1:]...)
}

// FromTenant is the inverse of ToTenant for the key of a tenant's version.
func FromTenant(buf, key []byte) []byte {
	return append(append(buf, key[0]), key[1+tenantMarkBytes:]...)
}

// StoredVersionSpan is VersionSpan for the keys of a shard, which may be a tenant's.
func StoredVersionSpan(shard kv.ShardID, r kv.Range) Span {
	span := VersionSpan(r)
	return Span{Start: ToTenant(nil, shard, span.Start), End: ToTenant(nil, shard, span.End)}
}
