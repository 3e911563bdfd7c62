package main

import (
	"slices"
	"testing"
)

func TestLedger(t *testing.T) {
	one, two, deleted := write{"k", "1", true}, write{"k", "2", true}, write{"k", "", true}
	unanswered := write{"k", "3", false}
	for _, c := range []struct {
		ledger  ledger
		allowed []string
	}{
		{nil, []string{""}},
		{ledger{one, two}, []string{"2"}},
		{ledger{one, deleted}, []string{""}},
		{ledger{unanswered}, []string{"", "3"}},
		{ledger{one, unanswered, two}, []string{"2", "3"}},
		{append(ledger{one}, ledger{two, deleted}.doubted()...), []string{"", "1", "2"}},
	} {
		for _, got := range []contents{{}, {"k": "1"}, {"k": "2"}, {"k": "3"}} {
			if err := c.ledger.allows(got); (err == nil) != slices.Contains(c.allowed, got["k"]) {
				t.Errorf("%v after %v: %v", got, c.ledger, err)
			}
		}
	}
}

func TestOnlyWhatThePlanNamesMayBeLost(t *testing.T) {
	plan := readPlan(`
SHARD  FROM       TO        KEPT ON  DATA
0      (system)   -         n1       may lack the last writes
1      first key  g         n1, n2   complete
2      g          m         n1       may lack the last writes
3      m          last key  n2       LOST: begins empty
4      (tenant)   red       n1       LOST: serves nothing until it is restored
5      (tenant)   blue      n1, n2   complete
6      (tenant)   green     n2       may lack the last writes
`)
	written := contents{"a": "1", "g": "2", "m": "3"}.ledger()
	for tenant, want := range map[string]ledger{
		defaultTenant: {{"a", "1", true}, {"g", "2", false}},
		"red":         nil,
		"blue":        written,
		"green":       written.doubted(),
	} {
		got := plan.keeps(&owner{tenant: tenant, ledger: written}, written.doubted())
		if !slices.Equal(got, want) {
			t.Errorf("%s keeps %v, want %v", tenant, got, want)
		}
	}
}
