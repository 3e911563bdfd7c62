package follow

import (
	"cmp"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

type terms = map[kv.ClusterID]uint64

func primary(id kv.ClusterID, term uint64, from terms) lineage {
	return lineage{
		State: kv.Primary, Cluster: id, IDs: []kv.ClusterID{id}, Fence: fenceID(id),
		descent: descent{Term: term, From: from},
	}
}

func in(l lineage, state kv.FollowState, source kv.ClusterID) lineage {
	l.State, l.Source = state, source
	return l
}

func TestMeeting(t *testing.T) {
	const a, b, c, d = 1, 2, 3, 4
	first, second := primary(a, 0, nil), primary(b, 1, terms{a: 0})
	back, third := primary(a, 2, terms{a: 0, b: 1}), primary(c, 2, terms{a: 0, b: 1})
	ofThird := in(primary(b, 3, terms{a: 0, b: 1, c: 2}), kv.Following, c)
	chained := in(primary(b, 2, terms{a: 0, c: 1}), kv.Following, c)
	restored, doubting := primary(d, 0, nil), in(second, kv.Fenced, 0)
	restored.RestoredAt, doubting.InDoubt = 9, true
	lifted := &record{Lifted: []fenceID{b}}
	drill, old := second, primary(a, 0, terms{b: 0})
	drill.SourceGone = true
	liftedByOld := &record{Epoch: 3}
	new(Store).inferMissing(liftedByOld)
	for want, meetings := range map[decision]map[string]meeting{
		decideFollow: {
			"successor":           {own: first, other: second, serves: true},
			"switched back":       {own: second, other: back},
			"later successor":     {own: first, other: third},
			"asked anew":          {own: first, other: second, record: lifted, isAsked: true},
			"asked after a drill": {own: first, other: drill, isAsked: true},
			"successor of 0.3.0":  {own: old, other: primary(b, 1, terms{a: 0, b: 0})},
			"lifted long ago":     {own: first, other: second, record: liftedByOld},
		},
		decideFence: {
			"restored":            {own: second, other: restored},
			"sibling":             {own: back, other: third},
			"successor is fenced": {own: first, other: in(second, kv.Fenced, 0), isFenced: true},
			"successor follows":   {own: first, other: ofThird},
			"one has no term":     {own: second, other: old},
			"no terms": {
				own: primary(a, 0, terms{b: 0}), other: primary(b, 0, terms{a: 0}),
			},
		},
		decideReport: {
			"serves":          {own: restored, other: second, serves: true},
			"known rival":     {own: second, other: restored, record: &record{Rival: d}},
			"predecessor":     {own: back, other: second},
			"gone back":       {own: first, other: second, record: lifted},
			"drill":           {own: first, other: drill, serves: true},
			"forced by 0.3.0": {own: old, other: second, serves: true},
			"lifted by 0.3.0": {own: first, other: primary(b, 0, terms{a: 0}), record: liftedByOld},
			"stranger":        {own: second, other: primary(d, 0, nil)},
			"in doubt":        {own: restored, other: doubting, isFenced: true},
		},
		decideServe: {
			"standby":       {own: first, other: in(second, kv.Following, a)},
			"chain":         {own: first, other: chained},
			"old source":    {own: back, other: in(second, kv.Fenced, 0), isFenced: true},
			"etcd":          {own: second},
			"just restored": {failure: kv.ErrTimeout, isAsked: true, isJustRestored: true},
		},
		decideWait: {
			"silent": {failure: kv.ErrTimeout, isAsked: true},
			"denied": {failure: ErrDenied, isAsked: true, isJustRestored: true},
		},
		decideRefuse: {
			"predecessor": {own: back, other: second, isAsked: true},
		},
	} {
		for name, m := range meetings {
			m.record = cmp.Or(m.record, &record{})
			if got := m.decide(); got != want {
				t.Errorf("%s: decision %d, want %d", name, got, want)
			}
		}
	}
}

// A restored cluster may be a drill whose settings were left in.
func TestRecoveredSourceFollowsAndRestoredDoesNot(t *testing.T) {
	forced := primary(2, 1, terms{1: 0})
	forced.Forced, forced.Forsook = true, 7
	for history, want := range map[kv.History]decision{
		{Parent: 7}:            decideFollow,
		{Parent: 8}:            decideRefuse,
		{Parent: 7, LeftAt: 9}: decideRefuse,
	} {
		m := meeting{record: &record{}, own: primary(4, 0, nil), other: forced, isAsked: true}
		m.own.History = history
		if got := m.decide(); got != want {
			t.Errorf("%+v: decision %d, want %d", history, got, want)
		}
	}
}
