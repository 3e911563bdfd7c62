package follow

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// part is a step in the replay of a snapshot or of a large revision. The shard stores it as a line
// of JSON, followed by the changes.
type part struct {
	// Users are in the first part of a snapshot, and only there.
	Users *auth.Tables `json:"users,omitempty"`
	// Leases has an ID and a time to live for each.
	Leases [][2]int64 `json:"leases,omitempty"`
	// Through and changes are those of a batch.
	Through kv.Revision `json:"through,omitempty"`
	changes []byte
	// Floor is the snapshot's compaction. It is in the last part.
	Floor kv.Revision `json:"floor,omitempty"`
	// Done of the snapshot's Bytes are replayed after this part.
	Done  int64 `json:"done,omitempty"`
	Bytes int64 `json:"bytes,omitempty"`
}

// parts calls take with each part, until that fails.
type parts func(take func(*part) error) error

// cut moves the contents of the batch into a part.
func (b *batch) cut() *part {
	p := &part{Through: b.through, changes: b.changes}
	*b = batch{}
	return p
}

func (p *part) batch() *batch { return &batch{changes: p.changes, through: p.Through} }

// stage stores a part in the shard.
func (s *session) stage(ctx context.Context, number int, p *part) error {
	line, err := json.Marshal(p)
	if err == nil {
		_, err = s.askStage(ctx, wire.FollowStage, number, slices.Concat(line, newline, p.changes))
	}
	return err
}

var (
	newline      = []byte{'\n'}
	errNotStaged = kv.Because(kv.ErrCorrupt, "the shard lacks a part of the staged copy")
)

// staged reads a part from the shard. It returns errNotStaged.
func (s *session) staged(ctx context.Context, number int) (*part, error) {
	data, err := s.askStage(ctx, wire.FollowGetStaged, number, nil)
	if err != nil || len(data) == 0 {
		return nil, cmp.Or(err, errNotStaged)
	}
	line, changes, _ := bytes.Cut(data, newline)
	p := &part{changes: changes}
	return p, json.Unmarshal(line, p)
}

func (s *session) askStage(
	ctx context.Context, op wire.FollowOp, number int, data []byte,
) ([]byte, error) {
	state := wire.ModeState{Epoch: s.link.record.Epoch, Data: data}
	resp, err := s.persist(ctx, wire.Follow{Op: op, ModeState: state, Part: uint64(number)})
	if err == nil && resp.Epoch != state.Epoch {
		err = errSuperseded
	}
	return resp.Data, err
}

// stageSnapshot stores a snapshot beside the keys, and returns the number of its parts.
func (s *session) stageSnapshot(ctx context.Context, snap *snapshot) (count int, _ error) {
	next := *s.link.record
	next.Session = s.cfg.Runtime.Random()
	r, _, err := s.set(ctx, next) // no other session stages at the new epoch
	if err != nil {
		return 0, err
	}
	s.link.record = r
	if _, err := s.pushWhole(ctx, r); err != nil {
		return 0, err
	}
	err = snap.parts(ctx)(func(p *part) error {
		count++
		return s.stage(ctx, count-1, p)
	})
	return count, err
}

// replaceByStaged is replace with the snapshot that next counts the parts of.
func (s *session) replaceByStaged(ctx context.Context, next record) error {
	err := s.replace(ctx, next, wire.ModeFollowing, func(take func(*part) error) (err error) {
		for i := 0; i < next.Staged && err == nil; i++ {
			var p *part
			if p, err = s.staged(ctx, i); err == nil {
				err = take(p)
			}
		}
		return err
	})
	if errors.Is(err, errNotStaged) { // after a recovery; only the source has a copy now
		next = *s.link.record
		next.Staged = 0
		_, _ = s.write(ctx, next) // or the next step does
	}
	return err
}

// finishStaged ends a start-over that was interrupted after the switch. It needs no source.
func (d *driver) finishStaged(ctx context.Context, r *record) error {
	defer d.progress.copied(0, 0)
	s, next := session{driver: d, link: link{store: d.Store}}, *r
	next.Session = d.cfg.Runtime.Random()
	return s.replaceByStaged(ctx, next)
}

// readWhole reads the record once no staged snapshot is being replayed.
func (s *Store) readWhole(ctx context.Context) (*record, error) {
	for {
		r, err := s.read(ctx)
		if err != nil || r.Staged == 0 {
			return r, err
		}
		if !s.cfg.Runtime.Sleep(ctx, stepPause) {
			return nil, s.errCopying()
		}
	}
}

// replayLarge replays a revision that takes several entries. It stages all of them first.
func (s *session) replayLarge(ctx context.Context, rev kv.Revision, writes []mvcc.Write) error {
	var b batch
	var all []*part
	var leases []kv.LeaseID
	cut := func() error {
		if leases = append(leases, b.leases...); b.writes > 0 {
			all = append(all, b.cut())
		}
		return nil
	}
	err := b.add(rev, writes, cut)
	if err == nil {
		err = cut()
	}
	if err == nil {
		err = s.flush(ctx)
	}
	if err == nil {
		err = s.grantUsed(ctx, leases)
	}
	for i := 0; i < len(all) && err == nil; i++ {
		err = s.stage(ctx, i, all[i])
	}
	for i := 0; i < len(all) && err == nil; i++ {
		err = s.send(ctx, all[i].batch())
	}
	return err
}

// pushWhole is push that also finishes a revision which is half replayed. It needs no source.
func (d *driver) pushWhole(ctx context.Context, r *record) (kv.Revision, error) {
	pushed, err := d.pushState(ctx, r)
	if err != nil || !pushed.Partial {
		return pushed.Revision, err
	}
	s := session{driver: d, link: link{store: d.Store, record: r}, position: pushed.Revision}
	for i := 0; s.position == pushed.Revision && err == nil; i++ {
		var p *part
		switch p, err = s.staged(ctx, i); {
		case err != nil:
		case p.Users != nil:
			err = errNotStaged
		default:
			err = s.send(ctx, p.batch())
		}
	}
	if errors.Is(err, errNotStaged) || errors.Is(err, errDiverged) {
		d.cfg.Log.Error("only a part of the source's next revision is here", "after",
			int64(s.position), "error", err)
		err = nil
	}
	return s.position, err
}
