package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

type (
	replicas = []replica.Replayed
	change   = func(*replica.Replayed)
)

// at returns a replica with the voters n1 to n3, keys such as "-m", and an index and revision.
func at(shard kv.ShardID, keys string, index uint64, changes ...change) replica.Replayed {
	s := placement.Shard{ID: shard, Epoch: 1, Nodes: []kv.NodeID{1, 2, 3}}
	start, end, _ := strings.Cut(keys, "-")
	s.Range = kv.Range{Start: append([]byte(nil), start...), End: append([]byte(nil), end...)}
	last := raftlog.Position{Term: 2, Index: index}
	r := replica.Replayed{
		Descriptor: placement.NewDescriptor(s), Last: last, Written: last,
		Revision: kv.Revision(index),
	}
	for _, do := range changes {
		do(&r)
	}
	return r
}

func elected(r *replica.Replayed)   { r.Last.Term++; r.Last.Index++ }
func partial(r *replica.Replayed)   { r.Partial = true }
func unborn(r *replica.Replayed)    { r.Unborn = true }
func recovered(r *replica.Replayed) { r.MemberEpoch += idsSkipped; r.Last.Index += idsSkipped }
func taking(r *replica.Replayed)    { r.Merge = &placement.Merging{With: 2} }
func taken(r *replica.Replayed)     { r.Merge = &placement.Merging{With: 2, Done: true} }

func given(r *replica.Replayed) { r.Merge = &placement.Merging{With: 1, Done: true, Gives: true} }

// reportsOf returns the reports of n1, n2 and so on, in a cluster of three whose map is split at m.
func reportsOf(t testing.TB, nodes ...replicas) (reports []*Report) {
	t.Helper()
	ids := []kv.NodeID{1, 2, 3}
	m, err := placement.Layout{Nodes: ids, Shards: 2, SplitAt: [][]byte{{'m'}}, Replicas: 3}.Build()
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range ids {
		m.Nodes = append(m.Nodes, placement.Node{ID: id, Name: id.String()})
	}
	for i, held := range nodes {
		r := &Report{
			Identity: member.Identity{Node: ids[i], Name: ids[i].String()}, Map: m,
			Replicas: append(replicas{at(0, "-", 1)}, held...),
		}
		for j := range r.Replicas {
			r.Replicas[j].ID, r.LastShard = kv.ReplicaID(i+1), max(r.LastShard, r.Replicas[j].Shard)
		}
		reports = append(reports, r)
	}
	return reports
}

var plans = map[string]struct {
	nodes []replicas
	want  string
}{
	"one of three": {
		[]replicas{{at(1, "-m", 5), at(2, "m-", 5)}},
		"s1 -m [n1] behind, s2 m- [n1] behind",
	},
	"the longer log, unless the other has a higher term": {
		[]replicas{{at(1, "-m", 5), at(2, "m-", 5, elected)}, {at(1, "-m", 6), at(2, "m-", 9)}},
		"s1 -m [n2] complete, s2 m- [n1] complete",
	},
	"equal replicas stay, unless they are partial": {
		[]replicas{
			{at(1, "-m", 5), at(2, "m-", 5, partial)}, {at(1, "-m", 5, elected), at(2, "m-", 5)},
		},
		"s1 -m [n2 n1] complete, s2 m- [n2] behind",
	},
	"a node with an earlier plan, unless the others have run on": {
		[]replicas{
			{at(1, "-m", 5, recovered), at(2, "m-", 5, recovered)},
			{at(1, "-m", 5), at(2, "m-", 6, elected)},
		},
		"s1 -m [n1] complete, s2 m- [n2] complete",
	},
	"a merge that has not taken the keys is undone": {
		[]replicas{
			{at(1, "-m", 5, taking), at(2, "m-", 5, given)}, {at(1, "-m", 4), at(2, "m-", 4)},
		},
		"s1 -m [n1] complete, s2 m- [n1] complete",
	},
	"a target without a majority may have had the keys": {
		[]replicas{{at(1, "-m", 5, taking), at(2, "m-", 5, given)}, {at(2, "m-", 5, given)}},
		"s1 -m [n1] behind, s2 m- [n1 n2] behind",
	},
	"a merge that one node has made is finished": {
		[]replicas{{at(2, "m-", 9)}, {at(1, "-", 6, taken)}},
		"s1 - [n2] behind, s2 in s1",
	},
	"a split that the map lacks": {
		[]replicas{
			{at(1, "-m", 5), at(2, "m-t", 9), at(3, "t-", 9, unborn)},
			{at(2, "m-t", 8), at(3, "t-", 3)},
		},
		"s1 -m [n1] behind, s2 m-t [n1] complete, s3 t- [n2] complete",
	},
	"a split that was never committed": {
		[]replicas{
			{at(1, "-m", 5), at(2, "m-t", 9), at(3, "t-", 9, unborn)}, {at(2, "m-", 5, elected)},
		},
		"s1 -m [n1] behind, s2 m- [n2] complete, s3 in s1",
	},
	"a replica from before two splits fills the gaps": {
		[]replicas{{at(1, "-", 5)}, {at(2, "m-t", 8)}},
		"s1 -m [n1] outdated, s2 m-t [n2] behind, s4 t- [n1] outdated, s3 in s1",
	},
	"a child that nobody has": {
		[]replicas{{at(1, "-c", 5), at(2, "m-", 5)}},
		"s1 -c [n1] behind, s3 c-m [n1] empty, s2 m- [n1] behind",
	},
}

func describe(p *Plan) string {
	var parts []string
	for _, s := range p.Shards[1:] {
		parts = append(parts, fmt.Sprintf("%v %s-%s %v %s", s.Shard, s.Start, s.End,
			s.VotingNodes(), []string{"complete", "behind", "outdated", "empty"}[s.State]))
	}
	for _, g := range p.Map.System.Merged {
		parts = append(parts, fmt.Sprintf("%v in %v", g.ID, g.Into))
	}
	return strings.Join(parts, ", ")
}

func TestPlans(t *testing.T) {
	for name, c := range plans {
		t.Run(name, func(t *testing.T) {
			reports, lost := reportsOf(t, c.nodes...), []string{"n1", "n2", "3"}[len(c.nodes):]
			p, err := NewPlan(reports, lost, 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := describe(p); got != c.want || !p.Map.IsGone(3) {
				t.Errorf("got  %s\nwant %s\nnodes %v", got, c.want, p.Map.Nodes)
			}
			slices.Reverse(reports)
			if again, err := NewPlan(reports, lost, 0); err != nil || again.ID() != p.ID() {
				t.Errorf("another order of the reports gives another plan: %v", err)
			}
		})
	}
}

func TestPlansHaveDifferentEpochs(t *testing.T) {
	first, err1 := NewPlanAlone(reportsOf(t, replicas{at(1, "-", 5)})[0], 0)
	second, err2 := NewPlanAlone(reportsOf(t, replicas{at(1, "-", 6)})[0], 0)
	if err1 != nil || err2 != nil || first.Shards[0].MemberEpoch == second.Shards[0].MemberEpoch {
		t.Errorf("nodes with these plans would work together: %v, %v", err1, err2)
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		lost, want string
		change     func(n1, n2 *Report)
	}{
		{"", "no report of n3", nil},
		{"n2 n3", "n2 is named as lost", nil},
		{"n3 n9", `knows a node "n9"`, nil},
		{"n3", "different clusters", func(_, n2 *Report) { n2.Identity.Cluster++ }},
		{"n3", "different clusters", func(n1, n2 *Report) {
			n1.Identity.Founding.Time, n2.Identity.Founding.Time = 1, 2
			n1.Identity.Founding.Directories = []member.Directory{{Node: 1, Incarnation: 5}}
			n2.Identity.Founding.Directories = []member.Directory{{Node: 1, Incarnation: 7}}
		}},
		{"n3", "two reports of n1", func(n1, n2 *Report) { *n2 = *n1 }},
		{"n3", "history of n2 differs", func(_, n2 *Report) { n2.Diverged = true }},
		{"n3", "no member", func(n1, _ *Report) { n1.Map.Node(2).State = placement.NodeGone }},
		{"n3", "shard 0", func(n1, n2 *Report) { n1.Replicas, n2.Replicas = nil, nil }},
		{"n3", "no report of n4", func(_, n2 *Report) {
			n2.Map.System.Epoch++
			n2.Map.Nodes = append(n2.Map.Nodes, placement.Node{ID: 4, Name: "n4"})
		}},
	} {
		reports := reportsOf(t, nil, nil)
		if c.change != nil {
			c.change(reports[0], reports[1])
		}
		_, err := NewPlan(reports, strings.Fields(c.lost), 0)
		if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("want %q, got %v", c.want, err)
		}
	}
}

// FuzzDecodeReport: no damage to a file changes what it says.
func FuzzDecodeReport(f *testing.F) {
	whole := reportsOf(f, replicas{at(1, "-m", 5)})[0].Encode()
	for _, data := range [][]byte{
		whole, whole[:len(whole)/2], nil, new(Plan).Encode(),
		bytes.Replace(whole, []byte(`"Index":5`), []byte(`"Index":6`), 1),
	} {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r, err := DecodeReport(data)
		if err == nil && !bytes.Equal(r.Encode(), whole) || err != nil && bytes.Equal(data, whole) {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestPlanStaysBelowLaterRestores(t *testing.T) {
	report := reportsOf(t, replicas{at(1, "-", 5)})[0]
	last, epochs := report.Revision, map[uint64]bool{}
	for floor, want := range map[kv.Revision]kv.Revision{
		last: last + RevisionsSkipped, last + 1e6: last + 1e6, last + 2e6: last + 2e6,
		1 << 46: 1 << 46,
	} {
		p, err := NewPlanAlone(report, floor)
		if err != nil || p.Revision != want || epochs[p.Shards[0].MemberEpoch] {
			t.Fatalf("for %d it plans %+v, after the epochs %v: %v", floor, p, epochs, err)
		}
		epochs[p.Shards[0].MemberEpoch] = true
	}
}

func TestSkipIgnoresAClockBeyond2096(t *testing.T) {
	if got := Skip(5, kv.BumpMax); got != 5+RevisionsSkipped {
		t.Errorf("it goes on after %v", got)
	}
}
