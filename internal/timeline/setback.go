package timeline

import "slices"

const (
	// skewMax is how far, in milliseconds, a sample may be before the last one without a setback.
	// The clocks of two leaders differ a little.
	skewMax = 2000
	// timeCycle is the modulus of encoded times: 557 years.
	timeCycle = 1 << 44
)

func (l Line) isSetBack(s Sample) bool { return s.To < l.Last().To-skewMax }

// ordered returns a line without setbacks. At each one, the samples on one side are wrong. They
// become part of the next span. Those after it are wrong if the clock has jumped forward again by
// now. Otherwise the setback has corrected the clock.
func (l Line) ordered(now int64) (out Line) {
	for len(l) > 0 {
		s, last := l[0], out.Last()
		if s.To >= last.To {
			out, l = out.Add(s), l[1:]
			continue
		}
		behind, back := len(l), now
		if i := slices.IndexFunc(l, func(s Sample) bool { return s.To >= last.To }); i >= 0 {
			behind, back = i, l[i].To
		}
		if back >= last.To && back-l[behind-1].To >= last.To-s.To {
			if behind < len(l) && l[behind].From >= last.To {
				back = l[behind].From
			}
			out = out.Add(Sample{l[behind-1].Revision, last.To, back})
			l = l[behind:]
		} else if out = out[:len(out)-1]; s.To >= out.Last().To {
			out, l = out.Add(Sample{s.Revision, last.From, s.To}), l[1:]
		}
	}
	return out
}
