package lifecycle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// comparison chooses the source of a takeover. That is the newest voter of which all this holds:
//
//  1. Its log is as new as those of a majority, and so has every committed entry.
//  2. A majority has the same data, once those that lag have applied the newest log. For a restored
//     snapshot, which the operator has chosen, it is enough that no voter differs.
//  3. If etcd has an alarm CORRUPT, that majority has more than one copy of the data.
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

// late returns a voter whose data is not ready for the comparison, or nil. Unless isPatient, one
// that can't get the newest log does not keep the others waiting.
func (c comparison) late(isPatient bool) *EtcdState {
	for _, m := range c.present {
		if m.Data.isReading() || isPatient && m.mustCatchUp(c.present[0]) {
			return m
		}
	}
	return nil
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
	if newest.Data == nil {
		return nil, explainUncompared(newest.Self)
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
	adviceChoose = "Start all members. If that does not help, start a sound one alone with " +
		"--force-new-cluster, which keeps only the writes in its own log"
	adviceConfirm = "Start all members, with this release. Or run etcd on these until they have " +
		"caught up, and switch again. To accept the data as it is, start that member alone with " +
		"--force-new-cluster"
	adviceDisarm = "start etcd again, run etcdctl alarm disarm, and switch once more"
)

func (c comparison) objectToData(m *EtcdState) string {
	switch {
	case m.Data.Unreadable != "" && c.voters == 1:
		return m.Data.Unreadable
	case m.Data.Unreadable != "":
		return fmt.Sprintf("%v can't read its data (%s). %s", m.Self, m.Data.Unreadable,
			adviceChoose)
	case c.isMajority(m.agreesWith):
		return c.objectToPasswords(m)
	}
	for _, other := range c.present {
		if what := difference(m, other); what != "" {
			return explainDifference(m, other, what)
		}
	}
	if m.isRestored() {
		return ""
	}
	return fmt.Sprintf("no majority confirms the data of %v (%s). %s", m.Self,
		strings.Join(c.dissent(m), "; "), adviceConfirm)
}

// explainUncompared is for a newest member with an old release, which makes itself the source.
func explainUncompared(m EtcdMember) string {
	return fmt.Sprintf("%v has begun with an old release, which checks neither data nor "+
		"alarms. Stop it until the others serve; or put its etcd files back, and start this "+
		"release", m)
}

func explainDifference(a, b *EtcdState, what string) string {
	return fmt.Sprintf("%v and %v have different %s, and no majority shows which of them is "+
		"damaged. %s", a.Self, b.Self, what, adviceChoose)
}

// objectToAlarm trusts a comparison more than the name in an alarm: a damaged leader of etcd names
// a sound follower.
func (c comparison) objectToAlarm(m *EtcdState) string {
	alarm, found := m.findAlarm(func(a kv.Alarm) bool {
		return isCorrupt(a) && (!c.forced || EtcdID(a.Node) == m.Self.ID)
	})
	if !found || c.voters > 1 && !m.isRestored() { // copies of one file prove nothing
		return ""
	}
	return fmt.Sprintf("etcd has an alarm CORRUPT for member %x, and too few others confirm the "+
		"data of %v. Use another member, or a snapshot from before the damage. To accept the data "+
		"as it is, %s", uint64(alarm.Node), m.Self, adviceDisarm)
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
func (c comparison) findings(source *EtcdState) []string {
	list := c.dissent(source)
	for _, a := range source.Data.Alarms {
		list = append(list,
			fmt.Sprintf("etcd's alarm %v for member %x stays behind", a.Kind, uint64(a.Node)))
	}
	return list
}

// dissent describes the voters that don't confirm all data of a source.
func (c comparison) dissent(source *EtcdState) (list []string) {
	add := func(format string, args ...any) { list = append(list, fmt.Sprintf(format, args...)) }
	for _, m := range c.present {
		switch what := difference(source, m); {
		case m == source:
		case m.Data == nil:
			add("%v was not compared: it runs an old release", m.Self)
		case m.Data.Unreadable != "":
			add("%v can't read its data, which is not used: %s", m.Self, m.Data.Unreadable)
		case what != "":
			add("%v is corrupt: its %s differ from the majority's, and are not used", m.Self, what)
		case passwordsDiffer(source, m):
			add("%v has other hashes of passwords, which are not used. That is normal only for "+
				"passwords that etcd 3.4 has set. Check that all users can sign in", m.Self)
		case areComparable(source, m):
		case m.isRestored():
			add("%v was not compared: it has another snapshot", m.Self)
		default:
			add("%v was not compared: it has not caught up, see its log", m.Self)
		}
	}
	return list
}
