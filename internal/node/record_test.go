package node

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestTailsOfRecord(t *testing.T) {
	t.Parallel()
	c, ctx := newTestCluster(t, 1, 1, DurabilityOS), t.Context()
	c.awaitAll()
	const name = kv.RecordUndos
	must := func(version uint64, err error) uint64 {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return version
	}
	expect := func(known uint64, data string, isTail bool) {
		t.Helper()
		r, err := c.nodes[0].Record(ctx, name, known)
		if err != nil || string(r.Data) != data || r.IsTail != isTail {
			t.Errorf("after %d: %q, tail %v, %v", known, r.Data, r.IsTail, err)
		}
		c.await("the record in the engine", func() error {
			local, _ := c.nodes[0].LocalRecord(name)
			if local.Version != r.Version || known == 0 && string(local.Data) != data {
				return fmt.Errorf("it has %q", local.Data)
			}
			return nil
		})
	}
	restart := func() { c.stop(0); c.start(0); c.awaitAll() }

	a := must(c.nodes[0].ReplaceRecord(ctx, name, 0, []byte("a")))
	early := &wire.RecordRequest{Name: name, Version: a, Replace: true, Append: true}
	if _, err := c.nodes[0].record(ctx, early); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("an append before the format is raised: %v", err)
	}
	must(0, c.nodes[0].ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		next := *m
		next.System.Epoch, next.System.Format = m.Version()+1, feature.FormatAppends
		return next, nil
	}))
	b := must(c.nodes[0].AppendRecord(ctx, name, a, []byte("b")))
	last := must(c.nodes[0].AppendRecord(ctx, name, b, []byte("c")))
	if _, err := c.nodes[0].AppendRecord(ctx, name, b, nil); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("an append to an old version: %v", err)
	}
	for range 2 {
		expect(0, "abc", false)
		expect(a, "bc", true)
		expect(b, "c", true)
		expect(last, "", false)
		restart()
	}
	must(c.nodes[0].ReplaceRecord(ctx, name, last, []byte("d")))
	for range 2 {
		expect(0, "d", false)
		expect(b, "d", false)
		restart()
	}
}
