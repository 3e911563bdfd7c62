package lifecycle

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// describedMember is at index 10, unless its traits say otherwise. One that lags has caught up.
func describedMember(self EtcdMember, traits []string) *EtcdState {
	self.Position.Index = 10
	id := uint64(self.ID)
	d := &EtcdData{At: self.Position, Passwords: map[uint8]EtcdPasswords{0: {}, 1: {}}}
	s := &EtcdState{Self: self, Data: d}
	alarm := func(node kv.NodeID, kind kv.AlarmKind) func() {
		return func() { d.Alarms = []kv.Alarm{{Node: node, Kind: kind}} }
	}
	for _, trait := range traits {
		map[string]func(){
			"ok":         func() {},
			"lags":       func() { s.Self.Position.Index = 8 },
			"stuck":      func() { d.At.Index = 8 },
			"far":        func() { d.Missed, d.At.Index = d.At, 8 },
			"compacted":  func() { d.Compacted, d.Keys = 9, 9 },
			"restored":   func() { s.Self.Position.RestoredAt = 1 },
			"value":      func() { d.Keys = id },
			"lease":      func() { d.Leases.Rough++ },
			"ttl":        func() { d.Leases.Exact++ },
			"slow":       func() { d.Leases.TTLMin++ },
			"user":       func() { d.Users++ },
			"salt":       func() { d.Passwords[0] = EtcdPasswords{id, id} },
			"digest":     func() { d.Passwords[1] = EtcdPasswords{Digests: id} },
			"unreadable": func() { s.Data = &EtcdData{Unreadable: "page 7"} },
			"reading":    func() { s.Data = &EtcdData{Reading: true} },
			"0.3.0":      func() { s.Data = nil },
			"alarm-1":    alarm(1, kv.AlarmCorrupt),
			"alarm-2":    alarm(2, kv.AlarmCorrupt),
			"full":       alarm(1, kv.AlarmNoSpace),
			"fence":      alarm(kv.FenceMagic<<48, kv.AlarmCorrupt),
		}[trait]()
	}
	return s
}

// electAmong returns what the first of some members does in the end. Among equals, the last one is
// the newest.
func electAmong(text string) string {
	text, forced := strings.CutPrefix(text, "forced ")
	waited := absenceGrace
	if rest, ok := strings.CutPrefix(text, "later "); ok {
		text, waited = rest, catchUpGrace
	}
	described := strings.Split(text, ", ")
	var members []EtcdMember
	for i := range described {
		name := fmt.Sprint("m", i+1)
		members = append(members, EtcdMember{ID: EtcdID(i + 1), Name: name, Peer: name})
	}
	e, step := Election{Forced: forced}, ElectionStep{}
	for round := range wire.Instant(2) {
		answers := map[string]EtcdAnswer{}
		for i, m := range members {
			answers[m.Peer] = EtcdAnswer{Err: errors.New("down")}
			if traits := strings.Fields(described[i]); !slices.Contains(traits, "down") {
				answers[m.Peer] = EtcdAnswer{State: describedMember(m, traits)}
				answers[m.Peer].State.Members = members
			}
		}
		e.Own = *answers["m1"].State
		step = e.Next(round*wire.Instant(waited), answers)
	}
	switch {
	case step.Takeover != nil:
		return fmt.Sprint("source ", step.Takeover.Findings)
	case step.CatchUp != nil:
		return fmt.Sprint("catch up with ", step.CatchUp)
	case step.Stop != nil:
		return fmt.Sprint("stop: ", step.Stop)
	}
	return step.Waiting
}

// wantOutcomes takes pairs of an argument of electAmong and a part of its result.
func wantOutcomes(t *testing.T, tests [][2]string) {
	t.Helper()
	for _, test := range tests {
		if got := electAmong(test[0]); !strings.Contains(got, test[1]) {
			t.Errorf("%s: got %q, want %q", test[0], got, test[1])
		}
	}
}

const second, third = "m2, which has the newest", "m3, which has the newest"

func TestComparison(t *testing.T) {
	wantOutcomes(t, [][2]string{
		{"ok, ok, ok", third},
		{"ok, lags, down", "source []"},
		{"ok, lags slow ttl, down", "source []"},
		{"restored, restored compacted", second},
		{"salt, salt, salt", third},
		{"restored, restored, restored lease", third},
		{"ok, lags, reading", "m3 to read its data"},

		{"lags stuck, ok, down", "catch up with m2"},
		{"lags, lags, down", "catch up with m2"},
		{"lags stuck, reading, down", "m2 to read its data"},
		{"lags stuck, ok, 0.3.0", "checks neither"},
		{"ok, lags, lags stuck", "m3 to read its data"},
		{"later ok, lags, lags stuck", "source [m3 at m3 was not compared"},
		{"ok, lags, lags far", "source [m3 at m3 was not compared"},
		{"ok, lags far, down", "no majority confirms"},
		{"later ok, lags stuck, down", "no majority confirms"},
		{"ok, lags unreadable, down", "no majority confirms"},
		{"lags far, lags far, value", second},

		{"ok, ok, value", second},
		{"ok, ok, ttl", second},
		{"compacted, ok, down", "different keys"},
		{"ok, ok, lease", second},
		{"ok, ok, user", second},
		{"restored, restored, restored value", second},
		{"lags, lags, value", second},
		{"ok, lags, value", "source [m3 at m3 is corrupt: its keys"},
		{"ok, lags, salt", "source [m3 at m3 has other hashes"},
		{"ok, lags, unreadable", "source [m3 at m3 can't read"},
		{"value, lags, down", "no majority shows"},
		{"ok, value, down", "no majority shows"},
		{"ok, value, value", "no majority shows"},
		{"lags, unreadable, down", "an operator: m2 at m2 can't read"},
		{"unreadable", "stop: page 7"},

		{"alarm-2, alarm-2, alarm-2 value", second},
		{"alarm-1, alarm-1, down", second},
		{"alarm-1, lags far, down", "no majority confirms"},
		{"alarm-1 restored, alarm-1 restored", "too few others confirm"},
		{"alarm-2", "stop: etcd has an alarm CORRUPT"},
		{"forced alarm-1", "stop: etcd has an alarm CORRUPT"},
		{"forced alarm-2", "source [etcd's alarm corrupt"},
		{"full", "source [etcd's alarm"},
		{"lags, lags, fence", "an operator: etcd was fenced"},
		{"lags fence, ok, ok", third},
		{"forced fence", "stop: etcd was fenced"},

		{"ok, ok, 0.3.0", "checks neither"},
		{"ok, lags 0.3.0, lags", "source [m2 at m2 was not compared"},
		{"ok, lags 0.3.0, down", "no majority confirms"},
		{"ok, 0.3.0, value", "no majority shows"},
	})
}

func TestComparisonOfPasswords(t *testing.T) {
	wantOutcomes(t, [][2]string{
		{"digest, lags, down", "different passwords"},
		{"ok, digest, digest", "different passwords"},
		{"lags, lags, digest", second},
		{"salt, salt, salt digest", second},
		{"salt, lags, down", "no majority confirms the passwords"},
		{"salt, lags, lags far", "no majority confirms the passwords"},
		{"salt, lags, lags user salt", "no majority confirms the passwords"},
		{"salt, salt", second},
		{"salt, salt, salt, lags salt, down", third},
		{"restored, restored digest", second},
	})
}

func TestTheSourceMustHaveCompared(t *testing.T) {
	e := Election{Own: *describedMember(EtcdMember{ID: 1}, nil)}
	members := []EtcdMember{e.Own.Self, {ID: 2, Peer: "m2", Position: e.Own.Self.Position}}
	for _, compared := range []bool{false, true} {
		decided := &Takeover{Source: 2, Members: members, Compared: compared}
		step := e.Next(0, map[string]EtcdAnswer{"m2": {Takeover: decided}})
		if follows := step.Takeover != nil; follows != compared {
			t.Errorf("compared is %v, and the step is %+v", compared, step)
		}
	}
}
