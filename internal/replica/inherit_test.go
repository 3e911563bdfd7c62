package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/raftlog"
)

// After a split, neither shard has to count its keys again.
func TestSplitDividesCounts(t *testing.T) {
	p := newPartsTest(t)
	r := p.replica
	for r.CountKeys() {
	}
	r.proposeEntry(appendSplit(&placement.Split{Child: 9, At: []byte("k035")}))
	for p.commit(); r.CopyHistory(p.now, &p.out); {
	}
	r.proposeEntry(appendDivide(9))
	p.commit()
	below, counted := r.counts.Keys()
	if len(p.out.Births) != 1 || below != 35 || !counted {
		t.Fatalf("%d keys stay, counted: %v; %+v", below, counted, p.out.Births)
	}
	cfg := p.node(1).config(false)
	cfg.Shard, cfg.Log = 9, p.node(1).log.Group(9)
	first, err := Recover(cfg)
	p.must(err)
	p.must(p.node(1).log.Append([]raftlog.Record{*first}))
	child, err := Open(cfg, p.now)
	p.must(err)
	child.InheritCounts(p.out.Births[0].Counts)
	if above, counted := child.counts.Keys(); above != 65 || !counted {
		t.Errorf("%d keys are given, counted: %v", above, counted)
	}
}
