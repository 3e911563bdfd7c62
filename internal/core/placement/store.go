package placement

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// StoreMap writes a map into a batch, as the system shard stores it.
func StoreMap(b engine.Batch, m Map) error {
	for _, s := range slices.Concat([]Shard{m.System}, m.Shards, m.Tenants) {
		if err := b.Set(keyspace.MapKey(nil, s.ID), EncodeShard(s)); err != nil {
			return fmt.Errorf("shard map: %w", err)
		}
	}
	for _, n := range m.Nodes {
		if err := b.Set(keyspace.RegistryKey(nil, n.ID), encodeNode(n)); err != nil {
			return fmt.Errorf("nodes: %w", err)
		}
	}
	return nil
}

// ReplaceMap is StoreMap for a map that may lack shards of the stored one, which it
// deletes.
func ReplaceMap(b engine.Batch, m Map) error {
	err := b.DeleteRange(keyspace.MetaKey(nil, kv.SystemShard, keyspace.KindMap),
		keyspace.MetaKey(nil, kv.SystemShard, keyspace.KindMap+1))
	if err != nil {
		return fmt.Errorf("shard map: %w", err)
	}
	return StoreMap(b, m)
}

// UpdateMap is ReplaceMap if the stored map is known. Of its data shards it writes only those that
// have changed.
func UpdateMap(b engine.Batch, stored, next *Map) error {
	old, changed := stored.ByID(), Map{System: next.System, Nodes: next.Nodes}
	for s := range next.DataShards {
		if !reflect.DeepEqual(s, old[s.ID]) {
			changed.Shards = append(changed.Shards, *s)
		}
		delete(old, s.ID)
	}
	err := StoreMap(b, changed)
	for s := range stored.DataShards {
		if old[s.ID] != nil {
			err = errors.Join(err, b.Delete(keyspace.MapKey(nil, s.ID)))
		}
	}
	return err
}

// LoadMap reads the map that the system shard stores. It returns package engine's
// ErrNotFound if this node has none.
func LoadMap(r engine.Reader) (Map, error) {
	var m Map
	found := false
	byStart := map[string]Shard{}
	err := eachOfSystem(r, keyspace.KindMap, func(value []byte) error {
		s, err := DecodeShard(value)
		found = true
		switch {
		case s.ID == kv.SystemShard:
			m.System = s
		case s.ID.IsTenant():
			m.Tenants = append(m.Tenants, s)
		default:
			byStart[string(s.Range.Start)] = s
		}
		return err
	})
	if err == nil {
		err = eachOfSystem(r, keyspace.KindRegistry, func(value []byte) error {
			n, err := decodeNode(value)
			m.Nodes = append(m.Nodes, n)
			return err
		})
	}
	if err != nil {
		return m, fmt.Errorf("shard map: %w", err)
	}
	if !found {
		return m, fmt.Errorf("shard map: %w", engine.ErrNotFound)
	}
	for _, start := range slices.Sorted(maps.Keys(byStart)) {
		m.Shards = append(m.Shards, byStart[start])
	}
	return m, m.Validate()
}

// StoredVersion returns the version of the map that LoadMap would return.
func StoredVersion(r engine.Reader) (uint64, error) {
	value, err := r.Get(keyspace.MapKey(nil, kv.SystemShard))
	if err != nil {
		return 0, fmt.Errorf("shard map: %w", err)
	}
	system, err := DecodeShard(value)
	return system.Epoch, err
}

// eachOfSystem visits the values of one kind of the system shard's metadata, in order.
func eachOfSystem(r engine.Reader, kind keyspace.Kind, visit func(value []byte) error) error {
	start := keyspace.MetaKey(nil, kv.SystemShard, kind)
	it, err := r.NewIter(start, keyspace.MetaKey(nil, kv.SystemShard, kind+1))
	if err != nil {
		return err
	}
	for ok := it.First(); ok; ok = it.Next() {
		if err := visit(it.Value()); err != nil {
			return errors.Join(err, it.Close())
		}
	}
	return errors.Join(it.Error(), it.Close())
}

// DescribedShards returns the shards that have a descriptor in an engine, ascending.
// The shard map may be too old to have a new shard.
func DescribedShards(r engine.Reader) ([]kv.ShardID, error) {
	return describedShards(r, func([]byte) bool { return true })
}

// DescribedOver returns those of DescribedShards that may have keys of a range. It decodes only
// their borders: a node that gets replicas asks for each, and may have thousands.
func DescribedOver(r engine.Reader, keys kv.Range) ([]kv.ShardID, error) {
	return describedShards(r, func(descriptor []byte) bool {
		// The borders come before this field. If one did not, the range would only be wider.
		head, _, _ := bytes.Cut(descriptor, []byte(`,"range_epoch"`))
		var borders struct{ Start, End []byte }
		err := json.Unmarshal(append(slices.Clip(head), '}'), &borders)
		return err != nil || keys.Overlaps(kv.Range(borders))
	})
}

func describedShards(r engine.Reader, wants func(descriptor []byte) bool) ([]kv.ShardID, error) {
	first := keyspace.MetaKey(nil, 0, 0)
	it, err := r.NewIter(first, []byte{first[0] + 1})
	if err != nil {
		return nil, fmt.Errorf("shard descriptors: %w", err)
	}
	var list []kv.ShardID
	for ok := it.First(); ok; {
		shard, kind, _, err := keyspace.ParseMetaKey(it.Key())
		switch {
		case err != nil:
			return nil, errors.Join(err, it.Close())
		case kind < keyspace.KindDescriptor:
			ok = it.SeekGE(keyspace.MetaKey(nil, shard, keyspace.KindDescriptor))
			continue
		case kind == keyspace.KindDescriptor && wants(it.Value()):
			list = append(list, shard)
		}
		if shard == math.MaxUint32 {
			break
		}
		ok = it.SeekGE(keyspace.MetaKey(nil, shard+1, keyspace.KindDescriptor))
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return nil, fmt.Errorf("shard descriptors: %w", err)
	}
	return list, nil
}
