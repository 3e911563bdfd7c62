package mvcc

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// Overlay has the writes that a leader has proposed and not applied yet, by key. Only
// the leader proposes, in order, so the next transaction will find the applied state
// with the overlay on top. One goroutine uses it.
//
//	proposals   seq 7      seq 8      seq 9      oldest first
//	key a       write  ←─────────────  write     a chain
//	key b                  write                 a chain
type Overlay struct {
	chains    *btree.BTreeG[*chain]
	proposals []*proposal
	// pivot is the argument of lookups in chains.
	pivot chain
}

// proposal is a transaction in flight.
type proposal struct {
	seq uint64
	// rev is provisional until Number is called.
	rev   kv.Revision
	links []link
}

// chain has the writes in flight of one key.
type chain struct {
	key    []byte
	newest *link
}

// link is a write in its chain, with its proposal.
type link struct {
	write        *Write
	proposal     *proposal
	chain        *chain
	older, newer *link
}

// NewOverlay returns an overlay with nothing in flight.
func NewOverlay() *Overlay {
	before := func(a, b *chain) bool { return bytes.Compare(a.key, b.key) < 0 }
	return &Overlay{chains: btree.NewBTreeGOptions(before, btree.Options{NoLocks: true})}
}

// Len returns the number of proposals in flight.
func (o *Overlay) Len() int {
	return len(o.proposals)
}

// Add adds a proposal. seq must be greater than all before; rev is its revision, or
// Provisional(seq) if that is not known yet. The overlay keeps writes, and sets their
// Create when Number is called; nobody else may change them or their bytes. Don't call
// Number between evaluating writes and adding them.
func (o *Overlay) Add(seq uint64, rev kv.Revision, writes []Write) {
	if n := len(o.proposals); n > 0 && o.proposals[n-1].seq >= seq {
		panic(fmt.Sprintf("mvcc: proposal %d comes after %d", seq, o.proposals[n-1].seq))
	}
	p := &proposal{seq: seq, rev: rev, links: make([]link, len(writes))}
	var hint btree.PathHint // many writes mostly come in the order of their keys
	for i := range writes {
		l := &p.links[i]
		l.write, l.proposal = &writes[i], p
		o.push(l, &hint)
	}
	o.proposals = append(o.proposals, p)
}

// push makes l the newest of its chain.
func (o *Overlay) push(l *link, hint *btree.PathHint) {
	o.pivot.key = l.write.Key
	c, _ := o.chains.GetHint(&o.pivot, hint)
	if c == nil {
		l.chain = &chain{key: l.write.Key, newest: l}
		o.chains.SetHint(l.chain, hint)
		return
	}
	l.chain, l.older = c, c.newest
	c.newest.newer = l
	c.newest = l
}

// chain returns the chain of key, nil if no write of it is in flight.
func (o *Overlay) chain(key []byte) *chain {
	o.pivot.key = key
	c, _ := o.chains.Get(&o.pivot)
	return c
}

// Number sets the revision of a proposal that was added without one. It also becomes
// the Create of later writes in flight to keys that the proposal created. Unknown seqs
// are ignored.
func (o *Overlay) Number(seq uint64, rev kv.Revision) {
	i, found := o.find(seq)
	if !found {
		return
	}
	p := o.proposals[i]
	p.rev = rev
	for j := range p.links {
		for l := &p.links[j]; l != nil && l.write.Create == Provisional(seq); l = l.newer {
			l.write.Create = rev
		}
	}
}

// Done removes the oldest proposal after it was applied. A seq below all in flight is
// ignored.
func (o *Overlay) Done(seq uint64) {
	i, found := o.find(seq)
	if i > 0 {
		panic(fmt.Sprintf("mvcc: proposal %d is applied before %d", seq, o.proposals[0].seq))
	}
	if !found {
		return
	}
	var hint btree.PathHint
	for j := range o.proposals[0].links {
		o.drop(&o.proposals[0].links[j], &hint)
	}
	o.proposals[0] = nil
	o.proposals = o.proposals[1:]
}

// drop removes l, the oldest of its chain.
func (o *Overlay) drop(l *link, hint *btree.PathHint) {
	c := l.chain
	if l.newer == nil {
		o.chains.DeleteHint(c, hint)
		return
	}
	c.key = l.newer.write.Key
	l.newer.older = nil
}

// DropFrom removes proposal seq and all later ones, which can't commit any more.
func (o *Overlay) DropFrom(seq uint64) {
	first, _ := o.find(seq)
	for i := len(o.proposals) - 1; i >= first; i-- {
		links := o.proposals[i].links
		for j := range links {
			o.undo(&links[j])
		}
		o.proposals[i] = nil
	}
	o.proposals = o.proposals[:first]
}

// undo removes l, the newest of its chain.
func (o *Overlay) undo(l *link) {
	c := l.chain
	if l.older == nil {
		o.chains.Delete(c)
		return
	}
	c.newest = l.older
	l.older.newer = nil
}

// Clear removes all proposals.
func (o *Overlay) Clear() {
	o.chains.Clear()
	o.proposals = nil
}

// find returns the index of a proposal, or where it would be.
func (o *Overlay) find(seq uint64) (i int, found bool) {
	return slices.BinarySearchFunc(o.proposals, seq, func(p *proposal, seq uint64) int {
		switch {
		case p.seq < seq:
			return -1
		case p.seq > seq:
			return 1
		}
		return 0
	})
}

// visible returns the newest write of the chain at or below at, nil if there is none.
func (c *chain) visible(at kv.Revision) *link {
	l := c.newest
	for l != nil && l.proposal.rev > at {
		l = l.older
	}
	return l
}

// UpTo selects proposals: those with a revision up to Revision, and of those that have none yet,
// the ones up to Seq.
type UpTo struct {
	Revision kv.Revision
	Seq      uint64
}

// AllProposals selects all of them.
var AllProposals = UpTo{Revision: kv.RevisionMax, Seq: math.MaxUint64}

func (u UpTo) has(p *proposal) bool {
	if IsProvisional(p.rev) {
		return p.seq <= u.Seq
	}
	return p.rev <= u.Revision
}

// LastOverlap returns the newest of some proposals that writes a key of r.
func (o *Overlay) LastOverlap(r kv.Range, among UpTo) (seq uint64, ok bool) {
	highest := o.last(among)
	if highest == 0 || r.Empty() {
		return 0, false
	}
	if r.IsPoint() {
		if c := o.chain(r.Start); c != nil {
			seq = c.last(among)
		}
		return seq, seq != 0
	}
	o.pivot.key = r.Start
	o.chains.Ascend(&o.pivot, func(c *chain) bool {
		if r.End != nil && bytes.Compare(c.key, r.End) >= 0 {
			return false
		}
		seq = max(seq, c.last(among))
		return seq < highest
	})
	return seq, seq != 0
}

// last returns the newest of some proposals, 0 if there is none.
func (o *Overlay) last(among UpTo) uint64 {
	for i := len(o.proposals) - 1; i >= 0; i-- {
		if among.has(o.proposals[i]) {
			return o.proposals[i].seq
		}
	}
	return 0
}

func (c *chain) last(among UpTo) uint64 {
	for l := c.newest; l != nil; l = l.older {
		if among.has(l.proposal) {
			return l.proposal.seq
		}
	}
	return 0
}

// ownWrites has the writes of the transaction under evaluation.
type ownWrites struct {
	rev    kv.Revision
	writes []Write
	// order has indexes of writes, sorted by key. It is updated at the next lookup,
	// which a transaction of one write never needs.
	order []int32
}

// add appends a write, or joins it with an earlier one of its key. A put may not follow a put.
func (o *ownWrites) add(w Write) error {
	i, found := o.find(w.Key)
	if !found {
		o.writes = append(o.writes, w)
		return nil
	}
	earlier := &o.writes[o.order[i]]
	if earlier.Tombstone == w.Tombstone {
		return fmt.Errorf("%w: %q is written twice", kv.ErrDuplicateKey, w.Key)
	}
	earlier.Then(w)
	return nil
}

func (o *ownWrites) lookup(key []byte) (version, bool) {
	i, found := o.find(key)
	if !found {
		return version{}, false
	}
	return o.version(i), true
}

// version returns the i-th write in key order.
func (o *ownWrites) version(i int) version {
	return inFlight(&o.writes[o.order[i]], o.rev)
}

// find returns the index of key in key order, or where it would be.
func (o *ownWrites) find(key []byte) (i int, found bool) {
	for len(o.order) < len(o.writes) {
		next := int32(len(o.order))
		i, _ := o.search(o.writes[next].Key)
		o.order = slices.Insert(o.order, i, next)
	}
	return o.search(key)
}

func (o *ownWrites) search(key []byte) (i int, found bool) {
	if n := len(o.order); n > 0 && bytes.Compare(o.writes[o.order[n-1]].Key, key) < 0 {
		return n, false // long lists of writes mostly ascend
	}
	return slices.BinarySearchFunc(o.order, key, func(i int32, key []byte) int {
		return bytes.Compare(o.writes[i].Key, key)
	})
}
