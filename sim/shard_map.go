package sim

import (
	"bytes"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// remap changes the shard map twice: some keys move to the neighbouring shard, and
// back. Some nodes miss the second change, and send requests to the wrong shards from
// then on. The system shard's replicas learn the last map one after the other, and
// answer with the previous one until then.
//
// The shards themselves keep their ranges, which are always those of the last map.
func (c *mapChanges) remap() {
	c.probe.struck(FaultRemap)
	between := c.shiftedMap(c.shards.Version() + 1)
	c.shards = withEpochs(c.shards, between.Shards, between.Version()+1)
	c.trace.sayf("shard map %d has %v", between.Version(), between.Shards)
	for _, id := range c.order {
		n := c.nodes[id]
		if n.serves() && c.chance(0.6) {
			n.shards.Offer(&between)
		}
		n.after(c.between(0, 300*time.Millisecond), n.storeMap)
	}
}

// shiftedMap returns the map with the border between two shards moved to another key.
func (c *mapChanges) shiftedMap(version uint64) placement.Map {
	m := placement.Map{System: c.shards.System, Shards: slices.Clone(c.shards.Shards)}
	m.System.Epoch = version
	if len(m.Shards) == 1 {
		return m
	}
	i := c.rng.IntN(len(m.Shards) - 1)
	low, high := &m.Shards[i], &m.Shards[i+1]
	var borders [][]byte
	for _, key := range c.root.keys.all {
		after := bytes.Compare(key, low.Range.Start) > 0
		before := high.Range.End == nil || bytes.Compare(key, high.Range.End) < 0
		if after && before && !bytes.Equal(key, high.Range.Start) {
			borders = append(borders, key)
		}
	}
	if len(borders) > 0 {
		border := borders[c.rng.IntN(len(borders))]
		low.Range.End, high.Range.Start = border, border
		low.Epoch, high.Epoch = version, version
	}
	return m
}

// withEpochs returns m with a new version, and raises the epochs of the shards that
// differ from another map.
func withEpochs(m placement.Map, other []placement.Shard, version uint64) placement.Map {
	m.System.Epoch, m.Shards = version, slices.Clone(m.Shards)
	for i := range m.Shards {
		if other[i].Epoch != m.Shards[i].Epoch {
			m.Shards[i].Epoch = version
		}
	}
	return m
}

// storeMap stores the current shard map with the node's replica of the system shard.
func (n *node) storeMap() {
	if !n.serves() || n.threadOf(kv.SystemShard).worker.Replica(kv.SystemShard) == nil {
		return
	}
	b := n.engine.NewBatch()
	err := placement.StoreMap(b, n.c.shards)
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		n.c.failf("%v: store the shard map: %v", n.id, err)
	}
}

// storedMap returns the map with which the node starts: the one that its replica of the
// system shard has stored, or the first.
func (n *node) storedMap() *placement.Map {
	m, err := placement.LoadMap(n.engine)
	if err != nil || n.c.cfg.Faults.Remap > 0 || !m.NewerThan(&n.c.founding) {
		return &n.c.founding
	}
	return &m
}

// askFounders stands for package lifecycle, in which a node without a leader takes a newer map from
// the founders. It comes late, so that it does not hide what the workers fail to find. They can't
// ask a node without shards if their map has no list of nodes.
func (n *node) askFounders() {
	c := n.c
	if !c.healed || c.now < c.root.history.Healed+Time(c.cfg.stretch(20*time.Second)) ||
		!n.serves() || n.system.Leader != 0 || len(n.shards.Map().Nodes) > 0 {
		return
	}
	for _, id := range c.cfg.founders() {
		if peer := c.nodes[id]; peer.serves() && n.shards.Offer(peer.shards.Map()) {
			n.follow(peer.shards.Map())
		}
	}
}

// storeMaps is storeMap on all nodes.
func (c *mapChanges) storeMaps() {
	for _, id := range c.order {
		c.nodes[id].storeMap()
	}
}

// subscribe passes newer shard maps on to the node's workers and hub.
func (n *node) subscribe() {
	for _, t := range n.threads {
		n.shards.Subscribe(func(m *placement.Map) {
			t.post(input{call: func(now wire.Instant) { t.worker.UpdateMap(now, m) }})
		})
	}
	h := n.hub
	n.shards.Subscribe(func(m *placement.Map) {
		h.post(func(now wire.Instant) { h.machine.UpdateMap(now, m) })
		for _, t := range n.c.tenants {
			if m.HasRemoved(t.id) {
				t.closeStreams(n)
			}
		}
	})
}

// learn handles a shard map that a worker or the hub has learned.
func (n *node) learn(m *placement.Map, last *uint64) {
	if m == nil {
		return
	}
	if m.Version() <= *last {
		n.c.failf("%v goes from version %d of the shard map to %d", n.id, *last, m.Version())
	}
	*last = m.Version()
	n.checkKnowsMap(m)
	if n.shards.Offer(m) {
		n.follow(m)
	}
	n.c.mapChanges.moved(m)
}
