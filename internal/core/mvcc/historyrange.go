package mvcc

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// HistoryIter reads the writes to a set of keys from a shard's history, in order and in parts.
// It holds nothing of the engine between parts, and its fields may be changed then.
//
// It scans the history index, which has the writes to all keys. Where few of them match, it looks
// up in the versions of its keys when these were written, and seeks to those revisions.
type HistoryIter struct {
	Shard kv.ShardID
	Keys  kv.RangeSet
	// After and From are the position. All writes up to and including After are read and, if From
	// is not zero, also those before From. UpTo is the last revision to read.
	After, UpTo kv.Revision
	From        Place
	// EntriesMax limits the index entries that a part scans, BytesMax the size of its events. A
	// part goes on to the end of the revision in which it reaches a limit, unless Inside is set.
	EntriesMax, BytesMax int
	Inside               bool
	// ScanTo, unless 0, is the last revision that the next part scans. It may seek beyond.
	ScanTo kv.Revision
	// Source, unless 0, is a merged shard under whose name a part of the history is still stored:
	// from Unmoved on, the position of MoveHistory. A restart resets that position, so some entries
	// may be under both names.
	Source  kv.ShardID
	Unmoved []byte
	// Backoff must be set. It outlives the iterator.
	Backoff *SeekBackoff
}

// SeekBackoff keeps the iterators of a shard from listing a large range for each part, only to find
// that it has too many keys to seek. It counts the parts for which they list just a few.
type SeekBackoff int

const (
	// An iterator lists as many keys as listedParts parts have entries. If that is not enough, the
	// backoff lasts so long that such lists add a quarter to the steps of the scans.
	listedParts  = 8
	backoffParts = 4 * listedParts
	// seeksMin is the least that a part may seek to or list, whatever its limits are.
	seeksMin = 8
)

// historyPart is the state of one call of Next.
type historyPart struct {
	*HistoryIter
	reader                     engine.Reader
	visit                      func(Event) (bytes int, err error)
	entriesLeft, events, bytes int
	// scanned counts the entries of the scan. hits counts its revisions with events, and hitEntries
	// all entries of these.
	scanned, hits, hitEntries int
}

// Next reads a part, and advances the position. visit owns each event, and returns how much it
// counts towards BytesMax. Next returns visit's errors, and kv.ErrCorrupt for undecodable data.
func (it *HistoryIter) Next(r engine.Reader, visit func(Event) (bytes int, err error)) error {
	*it.Backoff = max(*it.Backoff-1, 0)
	p := historyPart{HistoryIter: it, reader: r, visit: visit, entriesLeft: max(it.EntriesMax, 1)}
	err := p.scan(min(it.UpTo, cmp.Or(it.ScanTo, it.UpTo)))
	if err != nil || it.After == it.UpTo || p.bytes >= p.BytesMax/2 {
		return err
	}
	if saved := p.savedBySeeks(); saved > 0 {
		return p.seek(p.keysMax(saved))
	}
	return nil
}

// entries iterates over the index from the position up to and including a revision, for all keys.
func (it *HistoryIter) entries(r engine.Reader, upTo kv.Revision) iter.Seq2[historyEntry, error] {
	start := cmp.Or(it.From, Place{Revision: it.After + 1})
	own := historySpan(it.Shard, start, upTo+1)
	if it.Source == 0 {
		return historyIn(r, own)
	}
	merged := historySpan(it.Source, start, upTo+1)
	if bytes.Compare(it.Unmoved, merged.Start) > 0 {
		merged.Start = slices.MinFunc([][]byte{it.Unmoved, merged.End}, bytes.Compare)
	}
	return historyIn(r, own, merged)
}

// skipTo moves the position to the end of a revision, unless it is beyond that.
func (it *HistoryIter) skipTo(rev kv.Revision) {
	if rev > it.After && rev >= it.From.Revision {
		it.After, it.From = rev, Place{}
	}
}

// scan reads the index up to and including a revision, or until the part is full.
func (p *historyPart) scan(upTo kv.Revision) error {
	last, unhit, isHit := p.After, 0, false
	for entry, err := range p.entries(p.reader, upTo) {
		if err != nil {
			return err
		}
		full := p.entriesLeft <= 0 || p.events > 0 && p.bytes >= p.BytesMax
		if entry.rev > last {
			if p.skipTo(last); full {
				return nil
			}
			last, unhit, isHit = entry.rev, 0, false
		} else if full && p.Inside {
			p.From = Place{entry.rev, entry.sub}
			return nil
		}
		matches := p.Keys.Contains(entry.key)
		if matches && !isHit {
			p.hits, isHit = p.hits+1, true
		}
		p.entriesLeft, p.scanned, unhit = p.entriesLeft-1, p.scanned+1, unhit+1
		if isHit {
			p.hitEntries, unhit = p.hitEntries+unhit, 0
		}
		if !matches {
			continue
		}
		event, err := entry.event(p.reader)
		if err != nil {
			return err
		}
		size, err := p.visit(event)
		if err != nil {
			return err
		}
		p.events, p.bytes = p.events+1, p.bytes+size
	}
	p.skipTo(upTo)
	return nil
}

// seeksMax returns how many revisions a part seeks to at most.
func (p *historyPart) seeksMax() int { return max(p.EntriesMax/4, seeksMin) }

// savedBySeeks estimates how much less the next events cost by seeks than by a scan, if the history
// goes on as it was scanned. It takes two seeks for each range, and two for each revision. A
// revision with an event is read whole either way, so long transactions leave little to save.
func (p *historyPart) savedBySeeks() int {
	if p.hits == 0 {
		return p.seeksMax() * max(p.EntriesMax, 1)
	}
	revisions := min(p.seeksMax(), max(p.EntriesMax, p.seeksMax())*p.hits/p.hitEntries+1)
	skipped := revisions * (p.scanned - p.hitEntries) / (p.hits + 1)
	return skipped - 2*(len(p.Keys)+revisions)*cost.Seek
}

// keysMax returns how many keys seek may list. Each may cost a seek, and all of them should cost
// less than what they save.
func (p *historyPart) keysMax(saved int) int {
	few := len(p.Keys) + seeksMin
	if *p.Backoff > 0 {
		return few
	}
	return few + min(saved/cost.Seek, listedParts*p.EntriesMax)
}

// seek reads on only at the revisions that wrote one of the keys, unless the keys are too many.
func (p *historyPart) seek(keysMax int) error {
	all := keyspace.VersionSpan(kv.Range{})
	versions, err := p.reader.NewIter(all.Start, all.End)
	if err != nil {
		return err
	}
	defer func() { _ = versions.Close() }()
	after := max(p.After, p.From.Revision-1)
	keys, ok, err := keysWritten(versions, p.Keys, after, keysMax)
	if !ok {
		*p.Backoff = cmp.Or(*p.Backoff, backoffParts)
		return err
	}
	versions.SetBounds(all.Start, all.End)
	p.entriesLeft = max(p.EntriesMax, p.seeksMax())
	for range p.seeksMax() {
		rev, err := keys.nextWrite(versions, after)
		if err != nil {
			return err
		}
		if p.skipTo(min(rev-1, p.UpTo)); rev > p.UpTo {
			return nil
		}
		if err := p.scan(rev); err != nil || p.After < rev {
			return err
		}
		after = rev
	}
	return nil
}

// writtenKeys merges the versions of some keys by revision.
type writtenKeys []writtenKey

type writtenKey struct {
	prefix []byte
	// next is the revision of the version that was looked up last, and newest that of the latest.
	next, newest kv.Revision
}

// keysWritten lists the keys of a set that were written after a revision. It returns false if the
// set has more than keysMax keys, written or not.
func keysWritten(
	versions engine.Iterator, set kv.RangeSet, after kv.Revision, keysMax int,
) (keys writtenKeys, ok bool, err error) {
	var past []byte
	for _, r := range set {
		span := keyspace.VersionSpan(r)
		versions.SetBounds(span.Start, span.End)
		for on := versions.First(); on; on = versions.NextUserKey(past) {
			prefix, rev, err := keyspace.SplitVersionKey(versions.Key())
			if keysMax--; err != nil || keysMax < 0 {
				return nil, false, err
			}
			if rev > after {
				keys = append(keys, writtenKey{prefix: bytes.Clone(prefix), newest: rev})
			}
			past = keyspace.AfterVersions(append(past[:0], prefix...))
		}
		if err := versions.Error(); err != nil {
			return nil, false, err
		}
	}
	return keys, true, nil
}

// nextWrite returns the lowest revision above after that wrote one of the keys, kv.RevisionMax if
// there is none. after must not decrease between calls.
func (keys writtenKeys) nextWrite(
	versions engine.Iterator, after kv.Revision,
) (next kv.Revision, err error) {
	next = kv.RevisionMax
	for i := range keys {
		k := &keys[i]
		if k.newest <= after {
			continue
		}
		if k.next <= after {
			// A key's versions are stored from the newest to the oldest.
			if !versions.SeekLT(keyspace.AppendRevision(k.prefix, after)) {
				return 0, cmp.Or(versions.Error(), kv.ErrCorrupt)
			}
			if _, k.next, err = keyspace.SplitVersionKey(versions.Key()); err != nil {
				return 0, err
			}
		}
		next = min(next, k.next)
	}
	return next, nil
}
