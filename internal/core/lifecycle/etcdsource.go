package lifecycle

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// comparison chooses the source of a takeover. That is the newest voter of which all this holds:
//
//  1. Its log is as new as those of a majority, and so has every committed entry.
//  2. Each voter whose data differs from its own is outvoted by a majority.
//  3. If etcd has an alarm CORRUPT, a majority confirms its keys.
//  4. etcd is not fenced.
type comparison struct {
	// present are the voters that have answered, the newest first.
	present []*EtcdState
	// voters counts the absent ones too.
	voters int
	forced bool
}

func (e *Election) newComparison(members []EtcdMember, answered map[EtcdID]*EtcdState) comparison {
	c := comparison{forced: e.Forced}
	for _, m := range members {
		if m.Learner {
			continue
		}
		if c.voters++; answered[m.ID] != nil {
			c.present = append(c.present, answered[m.ID])
		}
	}
	slices.SortFunc(c.present, func(a, b *EtcdState) int { return b.Self.compare(a.Self) })
	return c
}

// spans returns those that the voters have to hash, and a voter that has not done so, or nil.
func (c comparison) spans() (spans []EtcdSpan, late *EtcdState) {
	for _, a := range c.present {
		if a.Data != nil && a.Data.Reading {
			late = a
		}
		for _, b := range c.present {
			o := overlapOf(a, b)
			if a == b || !o.hasKeys() {
				continue
			}
			if !slices.Contains(spans, o.keys) {
				spans = append(spans, o.keys)
			}
			if _, found := a.Data.hash(o.keys); !found {
				late = a
			}
		}
	}
	return spans, late
}

func (c comparison) isMajority(counts func(*EtcdState) bool) bool {
	n := 0
	for _, m := range c.present {
		if counts(m) {
			n++
		}
	}
	return 2*n > c.voters
}

// choose returns the source, or else why there is none and what to do.
func (c comparison) choose() (source *EtcdState, refusal string) {
	newest := c.present[0]
	if newest.Data == nil { // release 0.3.0 is the source if it is the newest, and only then
		return newest, ""
	}
	if refusal = newest.objectToFence(); refusal != "" {
		return nil, refusal
	}
	for _, m := range c.present {
		at := m.Self.Position
		isNoNewer := func(o *EtcdState) bool { return o.Self.Position.compare(at) <= 0 }
		if m.Data == nil || !c.isMajority(isNoNewer) {
			continue
		}
		objection := cmp.Or(m.objectToFence(), c.objectToData(m), c.objectToAlarm(m))
		if objection == "" {
			return m, ""
		}
		refusal = cmp.Or(refusal, objection)
	}
	return nil, refusal
}

const (
	adviceChoose = "Start all members. If that does not help, stop the damaged one, or start a " +
		"sound one alone with --force-new-cluster"
	adviceDisarm = "start etcd again, run etcdctl alarm disarm, and switch once more"
)

func (c comparison) objectToData(m *EtcdState) string {
	switch {
	case m.Data.Unreadable != "" && c.voters == 1:
		return m.Data.Unreadable
	case m.Data.Unreadable != "":
		return fmt.Sprintf("%v can't read its data (%s). %s", m.Self, m.Data.Unreadable,
			adviceChoose)
	}
	for _, other := range c.present {
		outvotes := func(o *EtcdState) bool {
			return difference(o, m) == "" && difference(o, other) != ""
		}
		if what := difference(m, other); what != "" && !c.isMajority(outvotes) {
			return fmt.Sprintf("%v and %v have different %s, and no majority shows which of them "+
				"is damaged. %s", m.Self, other.Self, what, adviceChoose)
		}
	}
	if c.hasOddPasswords(m) {
		return fmt.Sprintf("%v has other passwords than the majority. %s", m.Self, adviceChoose)
	}
	return ""
}

// hasOddPasswords reports whether a majority shares other hashes of passwords than m has. Without
// such a majority a difference means nothing: each member of etcd 3.4 drew its own salts.
func (c comparison) hasOddPasswords(m *EtcdState) bool {
	differs := func(o *EtcdState) bool {
		return o.Data.isRead() && overlapOf(m, o).tablesDiffer(m.Data.Passwords, o.Data.Passwords)
	}
	return slices.ContainsFunc(c.present, func(a *EtcdState) bool {
		return differs(a) && c.isMajority(func(b *EtcdState) bool {
			return differs(b) && a.Data.Passwords.Hash == b.Data.Passwords.Hash
		})
	})
}

// objectToAlarm trusts a comparison more than the name in an alarm: a damaged leader of etcd names
// a sound follower.
func (c comparison) objectToAlarm(m *EtcdState) string {
	alarm, found := m.findAlarm(func(a kv.Alarm) bool {
		return isCorrupt(a) && (!c.forced || EtcdID(a.Node) == m.Self.ID)
	})
	confirms := func(o *EtcdState) bool {
		return overlapOf(m, o).keys.To >= m.Data.Revision && difference(m, o) == ""
	}
	advice := "Start all members, with this release"
	switch {
	case !found:
		return ""
	case c.voters == 1 || m.Self.Position.RestoredAt != 0: // copies of one file prove nothing
		advice = "Use another member, or a snapshot from before the damage"
	case c.isMajority(confirms):
		return ""
	}
	return fmt.Sprintf("etcd has an alarm CORRUPT for member %x, and too few others confirm the "+
		"data of %v. %s. To accept the data as it is, %s", uint64(alarm.Node), m.Self, advice,
		adviceDisarm)
}

func (s *EtcdState) objectToFence() string {
	fence, found := s.findAlarm(func(a kv.Alarm) bool {
		isNamed := func(m EtcdMember) bool { return m.ID == EtcdID(a.Node) }
		return a.IsFence() && !slices.ContainsFunc(s.Members, isNamed)
	})
	if !found {
		return ""
	}
	return fmt.Sprintf("etcd was fenced by the promotion of a follower (alarm CORRUPT for member "+
		"%x), which may have taken writes since. Use that cluster, or follow it from empty "+
		"directories. If it is gone, %s", uint64(fence.Node), adviceDisarm)
}

func isCorrupt(a kv.Alarm) bool { return a.Kind == kv.AlarmCorrupt }

func (s *EtcdState) findAlarm(matches func(kv.Alarm) bool) (_ kv.Alarm, found bool) {
	if s.Data != nil {
		if i := slices.IndexFunc(s.Data.Alarms, matches); i >= 0 {
			return s.Data.Alarms[i], true
		}
	}
	return kv.Alarm{}, false
}

// findings returns what an operator should know of a takeover from a source.
func (c comparison) findings(source *EtcdState) (list []string) {
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	for _, m := range c.present {
		switch what := difference(source, m); {
		case m == source:
		case m.Data == nil:
			add("%v was not compared: it runs release 0.3.0", m.Self)
		case m.Data.Unreadable != "":
			add("%v can't read its data, which is not used: %s", m.Self, m.Data.Unreadable)
		case what != "":
			add("%v is corrupt: its %s differ from the majority's, and are not used", m.Self, what)
		case c.hasOddPasswords(m):
			add("%v has other hashes of passwords than the majority; they are not used", m.Self)
		case !overlapOf(source, m).hasKeys():
			add("%v was not compared: it has no revision in common with the source", m.Self)
		}
	}
	for _, a := range source.Data.Alarms {
		add("etcd's alarm %v for member %x stays behind", a.Kind, uint64(a.Node))
	}
	return list
}
