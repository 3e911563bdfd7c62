package versions

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// keysByRevision sorts the keys that a function like Source.Keys visits, and visits those of each
// revision as events. The last events stay valid.
func keysByRevision(
	ctx context.Context, temp Temp,
	keys func(context.Context, kv.Range, func([]kv.KeyValue) error) error,
	visit func([]kv.Event) error,
) error {
	sorter := filesort.New(temp.Dir)
	defer sorter.Close()
	var order, record []byte
	err := keys(ctx, kv.Range{}, func(page []kv.KeyValue) error {
		for i := range page {
			k := &page[i]
			order = binary.BigEndian.AppendUint64(order[:0], uint64(k.ModRevision))
			order, record = append(order, k.Key...), appendRecord(record[:0], k)
			if err := sorter.Add(order, record); err != nil {
				return err
			}
		}
		return temp.Check()
	})
	if err != nil {
		return err
	}
	revisions := Grouper{Visit: visit}
	err = sorter.Each(func(_, record []byte) error {
		k, _, err := cutRecord(record)
		if err != nil {
			return err
		}
		return revisions.Add(kv.Event{KV: k})
	})
	if err != nil {
		return err
	}
	return revisions.Flush()
}

// Grouper takes single events in the order of their revisions, and visits each revision as a whole.
type Grouper struct {
	Visit func([]kv.Event) error
	// events are those of the current revision. Their keys and values are in data.
	events []kv.Event
	data   []byte
}

// Add copies an event. If that begins a revision, Add first visits the one before.
func (g *Grouper) Add(e kv.Event) error {
	if len(g.events) > 0 && g.events[0].KV.ModRevision != e.KV.ModRevision {
		if err := g.Flush(); err != nil {
			return err
		}
	}
	e.KV.Key, e.KV.Value = g.keep(e.KV.Key), g.keep(e.KV.Value)
	g.events = append(g.events, e)
	return nil
}

// keep returns a copy of b that is valid until the next revision begins.
func (g *Grouper) keep(b []byte) []byte {
	g.data = append(g.data, b...)
	return g.data[len(g.data)-len(b) : len(g.data) : len(g.data)]
}

// Flush visits the current revision, if there is one.
func (g *Grouper) Flush() error {
	events := g.events
	if len(events) == 0 {
		return nil
	}
	g.events, g.data = events[:0], g.data[:0]
	return g.Visit(events)
}

// appendRecord appends a version in the encoding of the temporary files: six numbers, the key and
// the value.
func appendRecord(buf []byte, k *kv.KeyValue) []byte {
	for _, n := range [...]int64{
		int64(k.CreateRevision), int64(k.ModRevision), k.Version, int64(k.Lease),
		int64(len(k.Key)), int64(len(k.Value)),
	} {
		buf = binary.AppendUvarint(buf, uint64(n))
	}
	return append(append(buf, k.Key...), k.Value...)
}

// errDamaged is no kv.ErrCorrupt: that would blame the source for a fault of this machine.
var errDamaged = errors.New("a temporary file does not read as it was written")

// cutRecord decodes the first version in buf. The result aliases buf.
func cutRecord(buf []byte) (k kv.KeyValue, rest []byte, err error) {
	var n [6]uint64
	for i := range n {
		size := 0
		if n[i], size = binary.Uvarint(buf); size <= 0 {
			return k, nil, errDamaged
		}
		buf = buf[size:]
	}
	keyEnd, end := n[4], n[4]+n[5]
	if keyEnd > end || end > uint64(len(buf)) {
		return k, nil, errDamaged
	}
	return kv.KeyValue{
		CreateRevision: kv.Revision(n[0]), ModRevision: kv.Revision(n[1]), Version: int64(n[2]),
		Lease: kv.LeaseID(n[3]), Key: buf[:keyEnd:keyEnd], Value: buf[keyEnd:end:end],
	}, buf[end:], nil
}
