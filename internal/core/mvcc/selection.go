package mvcc

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// selector bounds the memory of a page with a kv.Selection. It prunes the keys whenever their size
// has doubled. Only what is left at the end counts against the budget.
type selector struct {
	kv.Selector
	// size is what the kept keys would take of the budget, pruned what they took after the last
	// call of prune.
	size, pruned int
}

func newSelector(s *kv.Selection) *selector {
	return &selector{Selector: kv.Selector{Selection: *s, Unknown: IsProvisional}}
}

// unprunedBytes is the size up to which all keys that pass the filters are kept. The order in
// which etcd's sort leaves equal keys depends on all others.
const unprunedBytes = 32 << 10

// excludes reports whether the selection drops a key. It works on a bare version too.
func (s *selector) excludes(v *version) bool {
	return s != nil && s.Excludes(new(v.shared()), !v.bare)
}

// offer gives the next live key to the page's selector.
func (p *page) offer(v version) {
	s := p.selector
	if p.req.KeysOnly {
		v.Value = nil
	}
	if s.excludes(&v) {
		return
	}
	p.arena = arena{} // a key must not keep the bytes of dropped ones in memory
	p.keep(v)
	if s.size += p.budget.costOf(p.sizeOf(&v)); s.size > max(2*s.pruned, unprunedBytes) {
		p.prune()
		trial := *p.budget
		p.err = trial.take(s.size)
	}
}

// endSelection is called after the last key.
func (p *page) endSelection() error {
	if p.selector == nil {
		return nil
	}
	if p.selector.pruned > 0 {
		p.prune()
	}
	return p.budget.take(p.selector.size)
}

// prune keeps only the keys that can still be in the answer.
func (p *page) prune() {
	s := p.selector
	p.response.KVs = s.Prune(p.response.KVs)
	p.bytes = p.response.Size()
	s.size = p.budget.costOfAll(p.response.KVs)
	s.pruned = s.size
}

// selectAnswered selects from the keys that several shards have selected, and from the writes of
// the transaction and its batch, which the shards did not see. It changes answer.
func (e *evaluator) selectAnswered(
	req *kv.RangeRequest, answer kv.RangeResponse,
) (kv.RangeResponse, error) {
	if req.Revision == 0 {
		e.overlay.addProvisionalTo(&answer, req)
		e.effect.addTo(&answer, req)
	}
	p := page{req: req, budget: e.budget, selector: newSelector(req.Select)}
	p.response.Count = answer.Count
	for i := range answer.KVs {
		if p.offer(versionOf(&answer.KVs[i])); p.err != nil {
			return kv.RangeResponse{}, p.err
		}
	}
	err := p.endSelection()
	return p.response, err
}

// addProvisionalTo applies the writes with provisional revisions to a range's answer. It
// leaves the keys in any order.
func (o *Overlay) addProvisionalTo(answer *kv.RangeResponse, req *kv.RangeRequest) {
	var live []kv.KeyValue
	written := map[string]bool{}
	c := newOverlayCursor(o, newest, req.Range, false)
	defer func() { _ = c.close() }()
	for c.next() {
		v := c.version()
		if !IsProvisional(v.mod) {
			continue
		}
		if written[string(v.key)] = true; !v.Tombstone {
			live = append(live, v.shared())
		}
		for l := c.link; req.WantCount && l != nil && IsProvisional(l.proposal.rev); l = l.older {
			answer.Count += l.write.added()
		}
	}
	isWritten := func(pair kv.KeyValue) bool { return written[string(pair.Key)] }
	answer.KVs = append(slices.DeleteFunc(answer.KVs, isWritten), live...)
}

// addTo applies the writes to a range's answer, and sorts its keys.
func (o *ownWrites) addTo(answer *kv.RangeResponse, req *kv.RangeRequest) {
	answer.KVs = slices.DeleteFunc(answer.KVs, func(pair kv.KeyValue) bool {
		_, written := o.find(pair.Key)
		return written
	})
	for i := range o.writes {
		w := &o.writes[i]
		if !req.Contains(w.Key) {
			continue
		}
		if req.WantCount {
			answer.Count += w.added()
		}
		if v := inFlight(w, o.rev); !v.Tombstone {
			answer.KVs = append(answer.KVs, v.shared())
		}
	}
	slices.SortFunc(answer.KVs, func(a, b kv.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
}
