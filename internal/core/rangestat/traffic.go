package rangestat

import (
	"bytes"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// Traffic counts the requests to a shard, from one call of Measure to the next: a
// window. While the shard is busy it also keeps a sample of their keys, to find the key
// that halves the load. The zero value is ready for use.
type Traffic struct {
	reads, writes int64
	// work and cutWork are those of kv.Traffic, counted in reads.
	work, cutWork int64
	writtenBytes  int64
	// sampling tells that the last window was busy. seen counts the requests of which
	// sample has a random choice.
	sampling bool
	seen     uint64
	sample   sample
	// middle has halved the load of the last held windows.
	middle []byte
	held   int
	// borders are kv.Traffic.Borders, by the last sample.
	borders [][]byte
}

// sample is a random choice of requests.
type sample []request

// request has the first and the last key of a request, and its share of the load.
type request struct {
	keys   kv.Range
	weight int
	// isBytes means that the weight is that of its values, which cost the same with the oracle.
	isBytes bool
}

const (
	// With sampleMax requests, the share of a part is known within some 5 %.
	sampleMax   = 256
	sampleLeast = 32
	// sampledKeyMax is the length to which keys are cut. Any prefix can be a border.
	sampledKeyMax = 256
	// heldLeast is for how many windows a key must halve the load. That rules out short
	// bursts, and load that moves through the keys, as that of a log or an import does.
	heldLeast = 5
	// heldLeastAny is the same for AnyLoad, where the planner waits for saturation too.
	heldLeastAny = 3
	// bordersMax bounds the keys of a sample that are tried as its middle.
	bordersMax = 64
	// partsMax is the number of parts that the middle key and the further borders make.
	partsMax = 8
	// After a split the busier leader must have at most this part of the work.
	remainingMost = 0.8
)

// AnyLoad makes Measure look for the middle key under any load.
const AnyLoad = -1

// Note counts a request of some operations. It calls keys only if the request is sampled, and
// copies them. keys is nil for a part of a transaction over several shards, which any border cuts.
func (t *Traffic) Note(write bool, operations int, keys func() kv.Range) {
	weight := operations
	if write {
		t.writes++
		weight *= kv.ReadsPerWrite
	} else {
		t.reads++
	}
	if t.work += int64(weight); keys == nil {
		t.cutWork += int64(weight)
		keys = func() kv.Range { return kv.Range{} }
	}
	t.add(request{weight: weight}, keys)
}

// NoteBytes counts bytes that a request writes, beside Note. keys is nil if they are not known.
func (t *Traffic) NoteBytes(bytes int, keys func() kv.Range) {
	t.writtenBytes += int64(bytes)
	if weight := bytes * kv.ReadsPerWrite / kv.BytesPerWrite; weight > 0 && keys != nil {
		t.add(request{weight: weight, isBytes: true}, keys)
	}
}

// add may add a request to the sample.
func (t *Traffic) add(r request, keys func() kv.Range) {
	if !t.sampling {
		return
	}
	t.seen++
	at := len(t.sample)
	if at < sampleMax {
		t.sample = append(t.sample, request{})
	} else if at = int(scramble(t.seen) % t.seen); at >= sampleMax {
		return
	}
	whole := keys()
	r.keys = kv.Range{Start: cut(whole.Start), End: cut(whole.End)}
	t.sample[at] = r
}

func cut(key []byte) []byte { return bytes.Clone(key[:min(len(key), sampledKeyMax)]) }

// scramble stands in for a random number (a step of splitmix64).
func scramble(z uint64) uint64 {
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// Measure ends a window of some length, and returns its requests a second. The result
// has a middle key once the load has been busy or more for several windows, and that key
// has halved it in all of them. A busy of 0 is never. first means that a split brings the oracle.
func (t *Traffic) Measure(window time.Duration, busy int64, first bool) kv.Traffic {
	perSecond := func(n int64) int64 { return int64(float64(n) / window.Seconds()) }
	result := kv.Traffic{
		Reads: perSecond(t.reads), Writes: perSecond(t.writes),
		Work:    perSecond(t.work / kv.ReadsPerWrite),
		CutWork: perSecond(t.cutWork / kv.ReadsPerWrite), WrittenBytes: perSecond(t.writtenBytes),
	}
	if busy == 0 || result.Load() < busy || t.reads+t.writes == 0 {
		*t = Traffic{}
		return result
	}
	t.reads, t.writes, t.work, t.cutWork, t.writtenBytes, t.sampling = 0, 0, 0, 0, 0, true
	if len(t.sample) >= sampleLeast {
		if t.findMiddle(first); first && busy == AnyLoad {
			t.findBorders()
		}
		t.seen, t.sample = 0, t.sample[:0]
	}
	if t.held >= heldLeast || busy == AnyLoad && t.held >= heldLeastAny {
		result.Middle, result.Borders = t.middle, t.borders
	}
	return result
}

// findMiddle keeps the middle key if it still halves the load, or chooses another.
func (t *Traffic) findMiddle(first bool) {
	best := remainingMost
	if first {
		best /= 1 + (cost.Oracle-1)*t.sample.partOfRequests()
	}
	if t.middle != nil && t.sample.remaining(t.middle) < best {
		t.held++
		return
	}
	if t.middle, t.held = t.sample.middle(best), 0; t.middle != nil {
		t.held = 1
	}
}

// findBorders halves the parts that the middle key makes, and their parts, as far as that pays.
func (t *Traffic) findBorders() {
	if t.borders = nil; t.middle == nil {
		return
	}
	parts := t.sample.divide(t.middle)
	for i := 0; i < len(parts) && i < partsMax-2; i++ {
		if border := parts[i].middle(remainingMost); border != nil {
			t.borders, parts = append(t.borders, border), append(parts, parts[i].divide(border)...)
		}
	}
}

// partOfRequests returns the part of the work that is not for bytes.
func (s sample) partOfRequests() float64 {
	var all, requests int
	for _, r := range s {
		if all += r.weight; !r.isBytes {
			requests += r.weight
		}
	}
	return float64(requests) / float64(all)
}

// middle returns the key that leaves the busier part the least work, nil if none leaves it less
// than best. It sorts the sample.
func (s sample) middle(best float64) (key []byte) {
	slices.SortFunc(s, func(a, b request) int { return bytes.Compare(a.keys.Start, b.keys.Start) })
	for i := 0; i < len(s); i += max(len(s)/bordersMax, 1) {
		if part := s.remaining(s[i].keys.Start); part < best {
			best, key = part, s[i].keys.Start
		}
	}
	return key
}

// divide returns the requests of the two parts of a split. Both have those that span it.
func (s sample) divide(border []byte) []sample {
	var below, above sample
	for _, r := range s {
		if bytes.Compare(r.keys.Start, border) < 0 {
			below = append(below, r)
		}
		if r.keys.End == nil || bytes.Compare(r.keys.End, border) > 0 {
			above = append(above, r)
		}
	}
	return []sample{below, above}
}

// remaining returns the part of the work that the busier leader would have after a split.
func (s sample) remaining(border []byte) float64 {
	var below, above, spanning int
	for _, r := range s {
		switch {
		case bytes.Compare(r.keys.Start, border) >= 0:
			above += r.weight
		case r.keys.End != nil && bytes.Compare(r.keys.End, border) <= 0:
			below += r.weight
		default:
			spanning += r.weight
		}
	}
	return float64(max(below, above)+cost.Cut*spanning) / float64(below+above+spanning)
}
