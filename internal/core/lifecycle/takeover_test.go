package lifecycle

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// TestElection has what member 1 of three does once the grace has passed.
func TestElection(t *testing.T) {
	at := func(id EtcdID, index uint64) EtcdMember {
		name := fmt.Sprint("m", id)
		return EtcdMember{ID: id, Name: name, Peer: name, Position: EtcdPosition{Index: index}}
	}
	state := func(id EtcdID, index uint64, more ...EtcdMember) EtcdAnswer {
		members := append([]EtcdMember{at(1, 0), at(2, 0), at(3, 0)}, more...)
		own := &EtcdState{Self: at(id, index), Members: members, Data: &EtcdData{}}
		own.Data.At.Index = max(index, 5)
		return EtcdAnswer{State: own}
	}
	decided := func(founded bool, members ...EtcdMember) EtcdAnswer {
		takeover := &Takeover{Compared: true, Source: 2, Members: members}
		return EtcdAnswer{Takeover: takeover, Founded: founded}
	}
	down := EtcdAnswer{Err: errors.New("down")}
	restored := state(2, 3)
	restored.State.Self.Position.RestoredAt = 1
	for name, test := range map[string]struct {
		m2, m3 EtcdAnswer
		want   string
	}{
		"a majority":     {state(2, 4), down, "source 1"},
		"a minority":     {down, down, "--force-new-cluster"},
		"one restored":   {restored, down, "only one of the two was restored"},
		"a node runs":    {state(2, 4), EtcdAnswer{Founded: true}, "runs in a cluster"},
		"it lags":        {state(2, 6), down, "m1 to read its data"},
		"etcd runs":      {state(2, 4), EtcdAnswer{Err: down.Err, RunsEtcd: true}, "unchanged"},
		"a new voter":    {state(2, 6, at(4, 0)), state(3, 4), "m4 (it has not answered)"},
		"it follows":     {decided(false, at(1, 5), at(2, 6)), down, "source 2"},
		"it changed":     {decided(true, at(1, 4), at(2, 6)), down, "directory changed"},
		"it is newer":    {decided(false, at(1, 0), at(2, 4)), down, "a majority to accept"},
		"it is outvoted": {decided(true, at(1, 0), at(2, 4)), down, "source 2"},
		"it is removed":  {decided(true, at(2, 6)), down, "no member"},
	} {
		e := Election{Own: *state(1, 5).State}
		answers := map[string]EtcdAnswer{"m2": test.m2, "m3": test.m3}
		if step := e.Next(0, answers); step.Takeover != nil && step.From == "" {
			t.Errorf("%s: it does not wait for the third member", name)
		}
		step := e.Next(wire.Instant(absenceGrace), answers)
		got := fmt.Sprint(step.Waiting, step.Stop)
		if step.Takeover != nil {
			got = fmt.Sprint("source ", step.Takeover.Source)
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}

	e := Election{Own: *state(1, 5).State}
	e.Own.Self.Position.RestoredAt = 2
	answers := map[string]EtcdAnswer{"m2": restored, "m3": {Founded: true}}
	e.Next(0, answers)
	if step := e.Next(wire.Instant(absenceGrace), answers); step.Takeover == nil {
		t.Errorf("a restored majority waits for %s", step.Waiting)
	}
}

func TestCallersChangeOnlyTheAdvice(t *testing.T) {
	member := func(id EtcdID, index uint64) *EtcdState {
		name, at := fmt.Sprint("m", id), EtcdPosition{Index: index}
		return &EtcdState{Self: EtcdMember{ID: id, Name: name, Peer: name, Position: at}}
	}
	e := Election{Own: *member(1, 5)}
	e.Own.Members = []EtcdMember{e.Own.Self, member(2, 0).Self}
	stranger := member(6, 9)
	stranger.Cluster = 1
	for _, test := range []struct {
		caller *EtcdState
		newest string
	}{
		{member(3, 4), "m1"},
		{stranger, "m1"},
		{member(4, 7), "m4"},
		{member(5, 6), "m4"},
		{member(4, 3), "m1"}, // its directory was replaced
	} {
		e.NoteCaller(test.caller)
		step := e.Next(0, nil)
		if !strings.Contains(step.Waiting, "newest is "+test.newest) || len(step.Ask) != 1 {
			t.Errorf("after %v: got %+v, want %s", test.caller.Self, step, test.newest)
		}
	}
}
