package tenancy

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

var oneNode = placement.Map{
	System: placement.Shard{Epoch: 1, Nodes: []kv.NodeID{1}, Replicas: 1},
	Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{1}}},
	Nodes:  []placement.Node{{ID: 1, Name: "n1", Peer: "n1:1"}},
}

var room = Room{Reports: placement.NewReports([]kv.StatusAnswer{{Node: 1}})}

// anyCommand returns a command that is meant for a map, which may be old by the time it runs.
func anyCommand(rng *rand.Rand, m *placement.Map) Command {
	fresh := Job(rng.Uint64() | 1)
	if len(m.Tenants) == 0 || rng.IntN(5) == 0 {
		prefix := []string{"", "/a/", "/a/b/", "/c/"}[rng.IntN(4)]
		s := placement.Settings{Name: fmt.Sprint(rng.IntN(3)), Prefix: []byte(prefix)}
		return fresh.Begin(s, 0, room)
	}
	s := m.Tenants[rng.IntN(len(m.Tenants))]
	e, j := s.Tenant, cmp.Or(Job(s.Tenant.Job), fresh)
	all := []Command{
		fresh.Begin(e.Settings, s.ID, room), fresh.Release(s.ID), j.Abandon(), Cleared(e.ID),
		Set(e.Name, new(int64(1)), nil), Discard(s.ID),
		Adopt(s.ID, placement.Settings{Name: e.Name}),
	}
	switch {
	case e.State.IsNew():
		commit := Commit(s.ID, Outcome{Claimed: kv.Revision(len(e.Prefix))})
		all = append(all, j.Switch(), commit, commit, Recover())
	case e.State.IsCurrent():
		all = append(all, Delete(e.ID, 0), j.Released(0))
	}
	return all[rng.IntN(len(all))]
}

func checkInvariants(m *placement.Map) error {
	for _, s := range m.Tenants {
		e := s.Tenant
		if old := Current(m, e.Name); e.Replaces != 0 && (old == nil || old.ID != e.Replaces) {
			return fmt.Errorf("%v replaces a shard that is not its tenant's", s.ID)
		}
		if (e.Job != 0) != (e.State.IsNew() || e.State == placement.Releasing) {
			return fmt.Errorf("%v is %s with job %d", s.ID, e.State, e.Job)
		}
		rival := find(m, func(o *placement.Tenant) bool {
			return o != e && o.State.IsCurrent() &&
				(o.Name == e.Name || o.ID == e.ID || overlap(o.Prefix, e.Prefix))
		})
		if e.State.IsCurrent() && rival != nil {
			return fmt.Errorf("%v and %v both serve", s.ID, rival.ID)
		}
	}
	return m.Validate()
}

func TestCommandsInAnyOrder(t *testing.T) {
	reached := map[placement.TenantState]bool{}
	for seed := range uint64(100) {
		rng, past := rand.New(rand.NewPCG(seed, 0)), []*placement.Map{&oneNode}
		for range 200 {
			m := past[len(past)-1]
			before, c := m.Encode(), anyCommand(rng, past[max(len(past)-1-rng.IntN(3), 0)])
			next, err := c(m)
			if !bytes.Equal(before, m.Encode()) {
				t.Fatalf("seed %d: a command has modified its input", seed)
			}
			if err != nil {
				continue
			}
			again, err := c(&next)
			if err = cmp.Or(err, checkInvariants(&next)); err != nil || again.NewerThan(&next) {
				t.Fatalf("seed %d: %v\n%s\n%s", seed, err, before, next.Encode())
			}
			past = append(past, &next)
			for _, s := range next.Tenants {
				reached[s.Tenant.State] = true
			}
		}
	}
	if len(reached) != 6 {
		t.Errorf("only %v are reached", reached)
	}
}

func TestClaimable(t *testing.T) {
	c := NewCatalog(&oneNode, []Tenant{{Name: "t", Prefix: []byte("/t/u/")}})
	for wanted, want := range map[string]string{
		"/a/ /a/ /b/":      "/a/ /b/",
		"/a/ /a/b/":        "/a/",
		"/k/ /k/a/ /k/b/":  "/k/a/ /k/b/",
		"/t/ /t/u/ /t/u/v": "",
	} {
		if got := strings.Join(c.Claimable(strings.Fields(wanted)), " "); got != want {
			t.Errorf("%s: %q, want %q", wanted, got, want)
		}
	}
}
