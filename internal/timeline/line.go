// Package timeline knows when revisions were written.
//
// Writes carry no time. Instead the node that assigns revisions samples the last one four times a
// second, and saves each change in a record of the system shard (decision 49):
//
//	Record ────> recent record ──when full──> older record
//	                   └────────── Read ──────────┘──> Line
//
// A follower samples its replay, and then replaces those samples by its source's (Adopt).
//
// Invariants:
//
//  1. In a Line, revisions ascend. So do the spans of time, except at a setback of all clocks.
//     Only the records and Recorded have setbacks (decision 61).
//  2. A revision was written within its sample's span, by the clocks of a majority of the nodes.
//     A lost or merged sample makes a span longer, never wrong.
//  3. Nothing is written while the revision stays the same.
//  4. No clock changes the samples that are recorded.
package timeline

import (
	"encoding/binary"
	"fmt"
	"sort"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Sample says that the revisions above those of the previous sample, up to and including Revision,
// were written from From to To. Times are Unix milliseconds; From is 0 if it is unknown.
type Sample struct {
	Revision kv.Revision
	From, To int64
}

// Line is a sequence of samples, the oldest first.
type Line []Sample

// Last returns the newest sample, zero if there is none.
func (l Line) Last() Sample {
	if len(l) == 0 {
		return Sample{}
	}
	return l[len(l)-1]
}

// Add appends samples. Each replaces those of the same or a later revision.
func (l Line) Add(samples ...Sample) Line {
	for _, s := range samples {
		for len(l) > 0 && l.Last().Revision >= s.Revision {
			s.From, l = min(s.From, l.Last().From), l[:len(l)-1]
		}
		switch last := l.Last(); {
		case l.isSetBack(s) && (s.From == 0 || s.From > s.To):
			s.From = s.To
		case !l.isSetBack(s) && (s.From > s.To || s.From < last.To):
			s.From, s.To = last.To, max(s.To, last.To)
		}
		l = append(l, s)
	}
	return l
}

// index returns the position of the sample that has a revision, len(l) if it is later.
func (l Line) index(rev kv.Revision) int {
	return sort.Search(len(l), func(i int) bool { return l[i].Revision >= rev })
}

// When returns the bounds of the time at which a revision was written. Unknown ones are zero.
func (l Line) When(rev kv.Revision) (earliest, latest time.Time) {
	i := l.index(rev)
	if i == len(l) {
		return timeOf(l.Last().To), time.Time{}
	}
	return timeOf(l[i].From), timeOf(l[i].To)
}

// Between returns the samples of the revisions from first to last.
func (l Line) Between(first, last kv.Revision) Line {
	return l[l.index(first):min(l.index(last)+1, len(l))]
}

func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

// Moment is the revision of a cluster at some time.
type Moment struct {
	At time.Time `json:"at"`
	// Revision is the last one that was certainly written by then.
	Revision kv.Revision `json:"revision"`
	// Those up to RevisionMax may have been, but only in the last PrecisionSeconds before At.
	RevisionMax      kv.Revision `json:"revision_max"`
	PrecisionSeconds float64     `json:"precision_seconds"`
}

// At returns the revision at a time, or kv.ErrInvalid if the line begins later. It must have no
// setbacks.
func (l Line) At(t time.Time) (Moment, error) {
	ms := t.UnixMilli()
	next := sort.Search(len(l), func(i int) bool { return l[i].To > ms })
	if next == 0 {
		known := "the times of revisions are not known yet"
		if len(l) > 0 {
			known = "the times of revisions begin at " + timeOf(l[0].To).Format(time.RFC3339Nano)
		}
		return Moment{}, kv.Invalid("%s is too early: %s", t.UTC().Format(time.RFC3339), known)
	}
	m := Moment{At: timeOf(ms), Revision: l[next-1].Revision, RevisionMax: l[next-1].Revision}
	if next < len(l) && l[next].From <= ms {
		m.RevisionMax, m.PrecisionSeconds = l[next].Revision, float64(ms+1-l[next].From)/1000
	}
	return m, nil
}

// String describes m and its precision, in local time.
func (m Moment) String() string {
	text := fmt.Sprintf("%s is revision %d", m.At.Local().Format(time.DateTime+" MST"),
		int64(m.Revision))
	if m.PrecisionSeconds == 0 {
		return text + ", exactly"
	}
	precision := time.Duration(m.PrecisionSeconds * float64(time.Second))
	return fmt.Sprintf("%s; it may lack the writes of the last %v before that time", text,
		precision.Round(time.Millisecond))
}

// thin merges neighbors until at most so many samples are left, two at least. The span of a merged
// sample is in proportion to its age. A jump of the clock adds at most an hour to that.
func (l Line) thin(most int) Line {
	for share := 1 / float64(most); len(l) > most; share *= 1.5 {
		age := int64(1)
		for i := 2; i < len(l); i++ {
			age += l[i].since(l[i-1])
		}
		kept, before := l[:2], l[1] // the first tells where the line begins
		for _, s := range l[2:] {
			age, before = age-s.since(before), s
			last := &kept[len(kept)-1]
			both := Sample{s.Revision, min(last.From, s.From), max(last.To, s.To)}
			if float64(both.To-both.From) <= share*float64(age) {
				*last = both
			} else {
				kept = append(kept, s)
			}
		}
		l = kept
	}
	return l
}

func (s Sample) since(before Sample) int64 {
	return min(max(s.To-before.To, 0), time.Hour.Milliseconds())
}

// Encode returns three uvarints for each sample: the growth of the revision, the time from the
// previous sample's To until From, modulo timeCycle, and that from From until To.
func (l Line) Encode() (data []byte) {
	var last Sample
	for _, s := range l {
		data = binary.AppendUvarint(data, uint64(s.Revision-last.Revision))
		data = binary.AppendUvarint(data, uint64(s.From-last.To)%timeCycle)
		data = binary.AppendUvarint(data, uint64(s.To-s.From))
		last = s
	}
	return data
}

// Decode is the inverse of Encode. It returns kv.ErrCorrupt.
func Decode(data []byte) (l Line, _ error) {
	ok := true
	after := func(base int64) int64 {
		n, size := binary.Uvarint(data)
		ok = ok && size > 0 && n <= uint64(int64(kv.RevisionMax)-base)
		data = data[max(size, 0):]
		return base + int64(n)
	}
	for len(data) > 0 {
		last := l.Last()
		s := Sample{Revision: kv.Revision(after(int64(last.Revision)))}
		s.From = after(last.To) % timeCycle
		if s.To = after(s.From); !ok || s.To >= timeCycle || s.Revision == last.Revision {
			return nil, fmt.Errorf("%w: sample %d of the times of revisions", kv.ErrCorrupt, len(l))
		}
		l = append(l, s)
	}
	return l, nil
}
