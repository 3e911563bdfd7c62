package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// The simulator (sim/machines) runs whole clusters. These tests are about single decisions, above
// all those that it does not reach: earlier releases, other tokens, nodes that don't answer.

const (
	clusterID kv.ClusterID = 7
	token     uint64       = 5
	foundedAt int64        = 100
)

// nodes returns n1, n2 and so on, at some addresses.
func nodes(addresses ...string) (list []wire.Node) {
	for i, address := range addresses {
		id := kv.NodeID(i + 1)
		list = append(list, wire.Node{ID: id, Name: id.String(), Peer: address})
	}
	return list
}

// process is n1 at the address "a", in a network that the test fills.
type process struct {
	*Machine
	t       *testing.T
	clock   wire.Instant
	status  Status
	answers map[string]*Report
	// failure, unless nil, is the result at the other addresses.
	failure error
}

func newProcess(t *testing.T, founders []wire.Node, join ...string) *process {
	layout := placement.Layout{Shards: 1, Replicas: 3}
	for _, node := range founders {
		layout.Nodes = append(layout.Nodes, node.ID)
	}
	first, err := layout.Build()
	if err != nil {
		t.Fatal(err)
	}
	return &process{t: t, answers: map[string]*Report{}, Machine: New(0, Settings{
		Self: wire.Node{Name: "n1", Peer: "a", Incarnation: 1}, Cluster: clusterID, Token: token,
		Founders: founders, First: &first, Join: join, MayFound: true,
		Logger: slog.New(slog.DiscardHandler),
	})}
}

// run carries out steps for a time, and returns the error that stops the node.
func (p *process) run(d time.Duration) error {
	p.status.WallTime = foundedAt
	for end := p.clock + wire.Instant(d); p.clock < end; p.clock += wire.Instant(StepInterval) {
		step := p.Next(p.clock, p.status)
		if step.Stop != nil {
			return step.Stop
		}
		if step.Open != nil {
			p.must(p.Open(p.clock, memory.New()))
		}
		for _, address := range step.Ask {
			if r := p.answers[address]; r != nil {
				p.Answered(p.clock, address, new(*r), nil)
			} else {
				p.Answered(p.clock, address, nil, cmp.Or(p.failure, errors.New("no answer")))
			}
		}
	}
	return nil
}

func (p *process) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// dialledBy passes the hello of a report's sender to the machine.
func (p *process) dialledBy(r *Report) *wire.Hello {
	h := &wire.Hello{Cluster: r.Cluster, Node: r.Node, Founding: r.Founding.Encode()}
	p.must(p.Heard(p.clock, h))
	return h
}

// earlier returns the report of the last of some nodes, of a cluster founded before the test's.
func earlier(members []wire.Node) *Report {
	r := &Report{
		Cluster: clusterID, Nodes: Listed(members), Directories: map[kv.NodeID]kv.Incarnation{},
	}
	for _, node := range members {
		node.Incarnation = kv.Incarnation(10 + node.ID)
		r.Node, r.Directories[node.ID] = node, node.Incarnation
	}
	r.Founding = member.Founding{Time: foundedAt - 1, Token: token}.With(r.Directories)
	return r
}

func TestWhoIsEvidenceOfAFork(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Report)
		forked bool
	}{
		"earlier":         {func(*Report) {}, true},
		"another ID":      {func(r *Report) { r.Cluster++ }, true},
		"inferred":        {func(r *Report) { r.Founding.Time = 0 }, true},
		"later":           {func(r *Report) { r.Founding.Time = foundedAt + 1 }, false},
		"another token":   {func(r *Report) { r.Cluster, r.Founding.Token = 1, 1 }, false},
		"n1 is elsewhere": {func(r *Report) { r.Nodes[0].Peer = "x" }, false},
		"another name":    {func(r *Report) { r.Cluster, r.Nodes[0].Name = 1, "x" }, false},
		"n1 was removed":  {func(r *Report) { r.Nodes[0].State = placement.NodeGone }, false},
	} {
		p, other := newProcess(t, nodes("a")), earlier(nodes("a", "b"))
		p.must(p.run(time.Minute))
		test.change(other)
		p.answers["b"] = other
		if hello := p.dialledBy(other); p.state.Admit(hello) == nil {
			t.Errorf("%s is admitted", name)
		}
		if err := p.run(time.Minute); errors.Is(err, ErrForked) != test.forked {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestCallerKeepsNodeFromFounding(t *testing.T) {
	p, other := newProcess(t, nodes("a")), earlier(nodes("a", "b"))
	p.cfg.Reachable = true
	p.must(p.run(FoundingPause / 2))
	p.dialledBy(other)
	if p.must(p.run(time.Minute)); p.state.Founding.Exists() ||
		!strings.Contains(p.state.Waiting, "n2 at b") {
		t.Fatalf("while the caller does not answer: %+v", p.state)
	}
	p.answers["b"] = other
	if p.must(p.run(time.Minute)); p.state.Role != wire.RoleReplacement ||
		!p.state.Founding.Matches(other.Founding) {
		t.Errorf("after its answer: %+v", p.state)
	}
}

// Two of three founders have lost their directories. The third has the only data, and is refused.
func TestOldReleaseKeepsNodeFromFounding(t *testing.T) {
	p := newProcess(t, nodes("a", "b", "c"))
	p.answers["b"] = &Report{Cluster: clusterID, Node: nodes("a", "b")[1]}
	p.cfg.ByQuorum, p.failure = true, ErrOldRelease
	p.must(p.run(time.Minute))
	if p.state.Founding.Exists() || !strings.Contains(p.state.Waiting, ErrOldRelease.Error()) {
		t.Errorf("beside a member that may have data: %+v", p.state)
	}
}

func TestNodeJoinsNoOldRelease(t *testing.T) {
	p := newProcess(t, nodes("a"), "b")
	p.cfg.MayFound, p.cfg.OnlyJoins, p.failure = false, true, ErrOldRelease
	if err := p.run(time.Minute); !strings.Contains(fmt.Sprint(err), ErrOldRelease.Error()) {
		t.Error(err)
	}
}

// A twin of the node's cluster answers at the address of a founder, also one of --join.
func TestEmptyNodeIgnoresTwin(t *testing.T) {
	p := newProcess(t, nodes("a", "b", "c"), "b", "c")
	p.answers["c"] = earlier(nodes("x", "y", "c"))
	if p.must(p.run(time.Minute)); p.state.Founding.Exists() || !p.isOpen() {
		t.Errorf("it has entered the twin, or asks to: %+v", p.state)
	}
}

func TestLoneNodeFindsAnotherClusterLate(t *testing.T) {
	for name, test := range map[string]struct {
		time            int64
		restored, stops bool
	}{
		"an earlier one":    {foundedAt - 1, false, true},
		"a restored one":    {foundedAt + 1, true, true},
		"a later empty one": {foundedAt + 1, false, false},
	} {
		p, other := newProcess(t, nodes("a"), "b"), earlier(nodes("b"))
		p.must(p.run(time.Minute))
		other.Cluster, other.Founding.Time, other.Founding.Restored = 1, test.time, test.restored
		p.answers["b"] = other
		if err := p.run(time.Minute); (err != nil) != test.stops {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhoseRefusalStopsNodeWithData(t *testing.T) {
	for name, stops := range map[string]bool{
		"a peer": true, "an empty node": false, "a later founding": false, "no answer": false,
	} {
		p, other := newProcess(t, nodes("a")), earlier(nodes("a", "b"))
		p.must(p.run(time.Second))
		other.Founding.Time = foundedAt + 1
		switch p.answers["b"] = other; name {
		case "a peer":
			other.Founding = p.state.Founding
		case "an empty node":
			other.Founding = member.Founding{}
		case "no answer":
			clear(p.answers)
		}
		p.status.Map = &placement.Map{System: placement.Shard{Epoch: 2}, Nodes: other.Nodes}
		p.status.Refusals = []Refusal{{By: other.Node, For: time.Hour}}
		if err := p.run(time.Minute); (err != nil) != stops {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestForkIsFoundUnderAnotherSpelling(t *testing.T) {
	p, other := newProcess(t, nodes("a")), earlier(nodes("alias", "b"))
	p.must(p.run(time.Second))
	p.answers["b"], p.answers["alias"] = other, &Report{Node: p.state.Self}
	p.dialledBy(other)
	if err := p.run(time.Minute); !errors.Is(err, ErrForked) {
		t.Error(err)
	}
}

// The node has joined a cluster whose only founder, n0, now answers for an earlier one.
func TestFounderThatJoinsStrangerIsNoFork(t *testing.T) {
	for id, forked := range map[kv.NodeID]bool{1: true, 2: false} {
		p, other := newProcess(t, nodes("a")), earlier(nodes("x", "y"))
		other.Node = wire.Node{ID: id, Name: "n0", Peer: "b"}
		other.Nodes[id-1] = Listed([]wire.Node{other.Node})[0]
		own := &placement.Map{Nodes: []placement.Node{
			{ID: 1, Name: "n0", Peer: "b"}, {ID: 2, Name: "n1", Peer: "a"},
		}}
		p.Joined(Joined{Cluster: clusterID, Node: 2, Map: own, Founding: member.Founding{
			Time: foundedAt, Founders: 1, Directories: []member.Directory{{Node: 1}},
		}})
		p.must(p.run(time.Second))
		p.answers["b"], p.status.Refusals = other, []Refusal{{By: other.Node}}
		if err := p.run(time.Minute); errors.Is(err, ErrForked) != forked {
			t.Errorf("as its %v: %v", id, err)
		}
	}
}

func TestRestoredNodeStopsOnlyBesideServingCluster(t *testing.T) {
	for _, serves := range []bool{false, true} {
		p, old := newProcess(t, nodes("a"), "b"), earlier(nodes("a", "b"))
		p.desc.Origin, old.Cluster, old.HasLeader = "backup;", 1, serves
		p.must(p.run(time.Minute))
		if p.answers["b"] = old; serves {
			p.cfg.Join = nil
		}
		p.dialledBy(old)
		if err := p.run(time.Minute); errors.Is(err, ErrNotReplaced) != serves ||
			!serves && err != nil {
			t.Errorf("the old cluster serves %v: %v", serves, err)
		}
	}
}

func TestFirstStartAfterRestore(t *testing.T) {
	for want, change := range map[string]func(*process, *Report){
		"a cluster of its own":   func(p *process, _ *Report) { p.cfg.OnlyJoins = true },
		"with other settings":    func(_ *process, r *Report) { r.Cluster, r.HasLeader = 1, true },
		"the same backup before": func(*process, *Report) {},
	} {
		p, other := newProcess(t, nodes("a", "b")), earlier(nodes("a", "b"))
		p.desc.Origin, other.Origin, p.answers["b"] = "backup; 1", "backup; 2", other
		change(p, other)
		err := p.run(time.Minute)
		if !strings.Contains(fmt.Sprint(err, p.state.Waiting), want) || p.state.Founding.Exists() {
			t.Errorf("%v in %+v, want %q", err, p.state, want)
		}
	}
}

// FuzzReport: a report is refused as damaged, or an empty node can act on it.
func FuzzReport(f *testing.F) {
	f.Add("", []byte(`{"map":{"Shards":[{"ID":1}]},"directories":null}`))
	f.Add("\x01\x01\x05\x00\x01\x09", []byte(`{"map":{"Shards":[{}]},"nodes":[{"Peer":"a"}]}`))
	f.Fuzz(func(t *testing.T, founding string, body []byte) {
		members := nodes("a", "b")
		hello := &wire.Hello{Cluster: clusterID, Node: members[1], Founding: founding}
		r, err := DecodeReport(hello, body)
		if err != nil && !errors.Is(err, kv.ErrCorrupt) {
			t.Fatal(err)
		}
		p := newProcess(t, members)
		p.answers["b"] = r
		if err := p.run(time.Second); err != nil && !errors.Is(err, kv.ErrInvalid) {
			t.Fatal(err)
		}
	})
}

func TestBareQuorumFoundsOnlyIfAllowed(t *testing.T) {
	for _, byQuorum := range []bool{false, true} {
		founders := nodes("a", "b", "c")
		p := newProcess(t, founders)
		p.cfg.ByQuorum = byQuorum
		p.answers["b"] = &Report{Cluster: clusterID, Node: founders[1]}
		p.answers["b"].Node.Incarnation = 2
		if p.must(p.run(quorumPause)); p.state.Founding.Exists() {
			t.Error("it has not waited for the third founder")
		}
		if p.must(p.run(time.Minute)); p.state.Founding.Exists() != byQuorum {
			t.Errorf("ByQuorum is %v, the founding %+v", byQuorum, p.state.Founding)
		}
	}
}
