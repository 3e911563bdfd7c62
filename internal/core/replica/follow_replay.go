package replica

import (
	"errors"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// AppendChange appends writes of one revision to the Changes of a wire.Follow. offset counts the
// revision's writes in earlier requests. A change is encoded as an effect with the offset as seq.
func AppendChange(buf []byte, rev kv.Revision, offset int, writes []mvcc.Write) []byte {
	return appendEffect(buf, effect{seq: uint64(offset), rev: rev, writes: writes})
}

// EditChanges returns changes from AppendChange after edit has modified their writes. revisions has
// the revision of each write.
func EditChanges(
	changes []byte, edit func(writes []*mvcc.Write, revisions []kv.Revision) error,
) (edited []byte, err error) {
	effects, err := decodeEffects(changes)
	if err != nil {
		return nil, err
	}
	var writes []*mvcc.Write
	var revisions []kv.Revision
	for _, e := range effects {
		for i := range e.writes {
			writes, revisions = append(writes, &e.writes[i]), append(revisions, e.rev)
		}
	}
	if err := edit(writes, revisions); err != nil {
		return nil, err
	}
	for _, e := range effects {
		edited = appendEffect(edited, e)
	}
	return edited, nil
}

// link checks the changes of a request against the applied state, and returns them as effects.
// It returns kv.ErrConflict if the other cluster has another history.
func (f *following) link(req *wire.Follow) ([]byte, error) {
	changes, err := decodeEffects(req.Changes)
	if err != nil || req.Through < req.After || req.Through > kv.BumpMax {
		return nil, errors.Join(err, kv.Invalid("replay: from %v to %v", req.After, req.Through))
	}
	replay, last := mvcc.NewReplay(f.cfg.Engine, req.After), req.After
	linked := make([]byte, 0, len(req.Changes))
	for _, c := range changes {
		if c.rev <= last || last > req.Through || c.part().Check(c.rev) != nil {
			return nil, kv.Invalid("replay: an impossible change at %v, after %v", c.rev, last)
		}
		for i := range c.writes {
			switch follows, err := replay.Link(&c.writes[i]); {
			case err != nil:
				return nil, err
			case !follows && f.mode.Mode == wire.ModeFollowing: // a snapshot has been compacted
				return nil, kv.Because(kv.ErrConflict, "its revision %d does not follow from "+
					"the earlier ones", int64(c.rev))
			}
		}
		linked, last = appendEffect(linked, c), c.rev
	}
	return linked, nil
}

// part returns the writes of a change with their places in the revision.
func (e *effect) part() *mvcc.Part {
	part := &mvcc.Part{Writes: e.writes}
	for i := 0; e.seq > 0 && i < len(e.writes); i++ {
		part.Subs = append(part.Subs, uint32(e.seq)+uint32(i))
	}
	return part
}

// replay applies the effects from link. A snapshot and the parts of a revision bypass the derived
// state and the event buffer, which start over when these are complete.
func (f *following) replay(b engine.Batch, req *wire.Follow) error {
	changes, err := decodeEffects(req.Changes)
	if err != nil {
		return err
	}
	wasPartial := f.mode.partial
	if wasPartial && req.Through > req.After {
		f.mode.partial, f.stale = false, true
	}
	for _, c := range changes {
		part := *c.part()
		f.mode.partial = f.mode.partial || c.rev > req.Through
		if f.stale || f.mode.partial || f.mode.Mode == wire.ModeCopying {
			err = mvcc.ApplyVersions(b, nil, f.cfg.Shard, c.rev, part)
			f.size.Add(part.Writes)
		} else {
			err = f.writeVersions(b, c.rev, part)
			f.feed.applied(c.rev, c.writes, nil)
		}
		if err = errors.Join(err, f.writeIndexes(b, c.rev, part)); err != nil {
			return err
		}
	}
	f.state.applied.Revision, f.state.applied.Ordered = req.Through, req.Through
	if f.mode.partial == wasPartial {
		return nil
	}
	return errors.Join(f.dropStaged(b), f.putMode(b))
}
