package tenancy

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

var firstHistory = placement.Origin{Cluster: 1, Generation: 1}

func mirror(t *testing.T, standby *placement.Map, source *Export) placement.Map {
	t.Helper()
	m, err := Compare(standby, source, firstHistory).Apply(room)(standby)
	for _, s := range m.Tenants {
		if err == nil {
			m, err = Open([]kv.ShardID{s.ID})(&m)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestMirrorReachesAnyCatalog(t *testing.T) {
	rng, source, standby := rand.New(rand.NewPCG(1, 1)), oneNode, oneNode
	for range 500 {
		for range 5 {
			source, _ = anyCommand(rng, &source)(&source)
		}
		x := NewExport(&source, nil)
		standby = mirror(t, &standby, &x)
		d, err := Compare(&standby, &x, firstHistory), checkInvariants(&standby)
		if err != nil || !d.IsEmpty() || len(standby.Tenants) != len(x.Tenants) {
			t.Fatalf("%+v is left: %v", d, err)
		}
	}
}

func TestOnlyDeletedTenantsGoUnsaved(t *testing.T) {
	const id = kv.TenantID(kv.FirstTenant + 5)
	one := func(name string, id kv.TenantID, lost bool) Export {
		s := placement.Settings{ID: id, Name: name, QuotaBytes: 1}
		return Export{LastID: id, Tenants: []Exported{{Settings: s, Lost: lost}}}
	}
	standby := mirror(t, &oneNode, new(one("a", id, false)))
	for name, test := range map[string]struct {
		source     Export
		generation uint64
		want       string // deleted, missing, added
	}{
		"deleted":         {Export{LastID: id}, 1, "1 0 0"},
		"created again":   {one("a", id+1, false), 1, "1 0 1"},
		"lost":            {one("a", id, true), 1, "0 0 0"},
		"older catalog":   {Export{LastID: id - 1}, 1, "0 1 0"},
		"reused ID":       {one("b", id, false), 1, "0 1 1"},
		"detached":        {Export{LastID: id, Detached: []string{"a"}}, 1, "0 1 0"},
		"another history": {Export{LastID: id}, 2, "0 1 0"},
	} {
		origin := placement.Origin{Cluster: 1, Generation: test.generation}
		d := Compare(&standby, &test.source, origin)
		if got := fmt.Sprint(len(d.Deleted), len(d.Missing), len(d.Added)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
		if _, err := d.Apply(room)(&oneNode); !errors.Is(err, ErrAbandoned) {
			t.Errorf("%s, applied to another catalog: %v", name, err)
		}
	}
}
