package mvcc

import "github.com/miruvor/miruvor/internal/kv"

// Reading reads a range in parts, so that its caller can do other work in between. All
// parts show the same revision; the caller must prevent writes at or below it.
type Reading struct {
	view   View
	page   page
	at     kv.Revision
	budget budget
	// past, if set, learns the count.
	past *pastCounts
}

// NewReading starts to read req in v, which has no overlay. It returns the errors of
// View.Range.
func NewReading(v View, req kv.RangeRequest) (*Reading, error) {
	at, err := v.revision(req.Revision)
	if err != nil {
		return nil, err
	}
	r := &Reading{view: v, at: at, budget: budget{most: v.BytesMax}}
	l := layers{at: at, cleared: v.Cleared}
	rest := l.uncleared(req.Range)
	if !req.IsPoint() {
		rest = v.Counts.WithoutGaps(rest, at)
	}
	r.page = page{req: &req, budget: &r.budget, rest: rest}
	if req.Revision != 0 && at <= v.Closed && v.Recent != nil && !req.IsPoint() &&
		(req.CountOnly || req.WantCount) {
		r.usePast(&v.Recent.past)
	}
	return r, nil
}

// usePast takes the count from past, if that has it.
func (r *Reading) usePast(past *pastCounts) {
	p := &r.page
	r.past = past
	count, known := past.lookup(r.at, p.req.Range)
	if !known {
		return
	}
	if p.response.Count, p.req.WantCount = count, false; p.req.CountOnly {
		p.rest = nil
	}
}

// Next reads up to keysMax more keys, including deleted ones, and reports whether the
// reading is complete. It returns the errors of View.Range.
func (r *Reading) Next(keysMax int) (done bool, err error) {
	s := getScratch()
	defer s.release()
	done, err = r.page.read(&layers{
		reader: r.view.Reader, recent: r.view.Recent, at: r.at, scratch: s, budget: &r.budget,
		deleted: true, cleared: r.view.Cleared, counts: r.view.Counts,
	}, keysMax)
	if done && err == nil && r.past != nil {
		r.past.learn(r.at, r.page.req, &r.page.response)
	}
	return done, err
}

// Response returns the response, complete once Next was done. Its Revision is as in
// View.Range.
func (r *Reading) Response() kv.RangeResponse {
	r.page.response.Revision = r.view.At
	if r.page.req.Revision != 0 {
		r.page.response.Revision = r.view.Current
	}
	return r.page.response
}

// Bytes returns the size of the keys and values that were read so far.
func (r *Reading) Bytes() int { return r.page.bytes }
