package placement

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestFit: whichever splits a node knows, its copies keep their keys, each key is in
// one shard, and lost shards keep their IDs if possible.
func TestFit(t *testing.T) {
	first := build(t, 3, 1, 3) // s1: all
	planned, err := first.PlanSplit([]byte("m"))
	if err != nil {
		t.Fatal(err)
	}
	split := planned.FinishSplit(1, 7) // s1: to m, s2
	again, err := split.PlanSplit([]byte("t"))
	if err != nil {
		t.Fatal(err)
	}
	twice := again.FinishSplit(2, 7) // s1: to m, s2: to t, s3
	merging, err := twice.PlanMerge([]byte("t"))
	if err != nil {
		t.Fatal(err)
	}
	merged := merging.FinishMerge(3) // s1: to m, s2
	for _, c := range []struct {
		name   string
		m      Map
		copies string // shard:start-end
		want   string
	}{
		{"as the map says", twice, "1:-m 2:m-t 3:t-", "1:-m 2:m-t 3:t-"},
		{"a split was not applied", split, "1:-", "1:-"},
		{"two were not applied", twice, "1:-", "1:-"},
		{"the second was not applied", twice, "1:-m 2:m-", "1:-m 2:m-"},
		{"the map does not know it yet", planned, "1:-m 2:m-", "1:-m 2:m-"},
		{"the map does not know any", first, "1:-m 2:m-t 3:t-", "1:-m 2:m-t 3:t-"},
		{"the child is lost", split, "1:-m", "1:-m 2:m-"},
		{"the parent is lost", split, "2:m-", "1:-m 2:m-"},
		{"one in the middle is lost", twice, "1:-m 3:t-", "1:-m 2:m-t 3:t-"},
		{"the lost child is unknown", first, "1:-m", "1:-m 2:m-"},
		{"the lost parent is around it", first, "2:m-t", "1:-m 2:m-t 3:t-"},
		{"all are lost", twice, "", "1:-m 2:m-t 3:t-"},
		{"a merge was not made", merged, "1:-m 2:m-t 3:t-", "1:-m 2:m-t 3:t-"},
		{"a merge is planned", merging, "1:-m 2:m-t 3:t-", "1:-m 2:m-t 3:t-"},
		{"the map does not know the merge yet", merging, "1:-m 2:m-", "1:-m 2:m-"},
	} {
		copies := copiesOf(c.copies, first.Shards[0].Nodes)
		m := c.m.Fit(copies, nil)
		if err := m.Validate(); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
		var got []string
		for _, s := range m.Shards {
			got = append(got, fmt.Sprintf("%d:%s-%s", uint32(s.ID), s.Range.Start, s.Range.End))
			if m.MergedShard(s.ID) != nil {
				t.Errorf("%s: %v is merged", c.name, s.ID)
			}
		}
		if have := strings.Join(got, " "); have != c.want || m.PlansSplit() || m.PlansMerge() {
			t.Errorf("%s: %s, want %s", c.name, have, c.want)
		}
		for _, id := range m.WithChildren([]kv.ShardID{1, 2, 3}, 0) {
			if m.Shard(id) == nil {
				t.Errorf("%s: a lease asks %v for its keys", c.name, id)
			}
		}
	}
}

// copiesOf parses descriptors, written as shard:start-end.
func copiesOf(text string, nodes []kv.NodeID) []Descriptor {
	var copies []Descriptor
	for field := range strings.FieldsSeq(text) {
		id, keys, _ := strings.Cut(field, ":")
		start, end, _ := strings.Cut(keys, "-")
		d := Descriptor{
			Shard: kv.ShardID(id[0] - '0'), Start: []byte(start), Nodes: nodes,
		}
		if end != "" {
			d.End = []byte(end)
		}
		copies = append(copies, d)
	}
	return copies
}

// TestFitOfMergedShards: a merge goes on after both of its shards were recovered. If the
// one that took the keys is lost, nothing is left to wait for.
func TestFitOfMergedShards(t *testing.T) {
	m := build(t, 3, 1, 3)
	nodes := m.Shards[0].Nodes
	given := copiesOf("2:m-", nodes)
	given[0].Merge = &Merging{Number: 1, With: 1, Gives: true, Done: true}
	for copies, open := range map[string]bool{"1:-": true, "": false} {
		fitted := m.Fit(copiesOf(copies, nodes), given)
		if g := fitted.MergedShard(2); g == nil || g.Open != open {
			t.Errorf("with copies %q: %+v, want open %v", copies, g, open)
		}
	}
}
