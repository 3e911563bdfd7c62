package takeover

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcddir"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
)

const (
	// roundPause is the time between two rounds of questions.
	roundPause = 200 * time.Millisecond
	// A process says what it waits for after quietTime, and repeats that every reminderInterval.
	quietTime        = time.Second
	reminderInterval = 30 * time.Second
)

// rounds carries out the steps of a lifecycle.Election.
type rounds struct {
	*start
	own *ownData
	// isOwnStaged is true while the snapshot of own is staged, and nothing else.
	isOwnStaged bool
	election    lifecycle.Election
	step        lifecycle.ElectionStep
	answers     map[string]answer
	began       time.Time
	// said was logged last, at saidAt.
	said   string
	saidAt time.Time
}

// elect agrees with the other members on the data, stages it, and commits.
func (s *start) elect(ctx context.Context, from *etcddir.Dir) error {
	at := from.State.Self.Position
	s.cfg.Logger.Info("found the data of etcd", "term", at.Term, "index", at.Index,
		"entries_only_in_log", from.Unapplied(), "members", fmt.Sprint(from.State.Members))
	r := &rounds{start: s, own: newOwnData(from)}
	r.election.Forced = s.ForceNewCluster
	listener, err := s.listen(r.own)
	if err != nil {
		return err
	}
	r.examine()
	r.began = time.Now()
	if err := errors.Join(r.run(ctx), listener.Close()); err != nil {
		return err
	}
	if s.dir.has(datadir.DescriptionFile) {
		s.cfg.Logger.Warn("etcd's data replaces that of the node",
			"kept_in", s.dir.join(datadir.TakeoverDir, replacedDir))
	}
	if err := s.dir.commit(); err != nil {
		return err
	}
	s.cfg.Logger.Info("has taken over the data of etcd",
		"etcd_files", s.dir.join(datadir.TakeoverDir, datadir.EtcdDir), event.Node)
	return nil
}

// run returns nil once a takeover is staged and confirmed.
func (r *rounds) run(ctx context.Context) error {
	for ; ctx.Err() == nil; pause(ctx, roundPause) {
		step := r.next(ctx)
		if step.Stop != nil {
			return step.Stop
		}
		if step.CatchUp != nil {
			if err := r.catchUp(ctx, *step.CatchUp); err != nil {
				r.say(err.Error())
			}
			continue
		}
		if step.Takeover == nil {
			r.say(step.Waiting)
			continue
		}
		switch err := r.stage(ctx, step); {
		case errors.Is(err, errFetch):
			r.say(err.Error())
		case err != nil:
			return err
		case r.next(ctx).Confirms(step):
			for _, finding := range step.Takeover.Findings {
				r.cfg.Logger.Warn("the takeover has checked etcd's data", "found", finding)
			}
			return context.Cause(ctx)
		}
	}
	return context.Cause(ctx)
}

func (r *rounds) next(ctx context.Context) lifecycle.ElectionStep {
	self := &lifecycle.EtcdState{Cluster: r.own.State.Cluster, Self: r.own.State.Self}
	r.answers = r.askAll(ctx, r.step.Ask, question{Caller: self})
	r.election.Own = *r.own.state()
	for range len(r.own.callers) {
		r.election.NoteCaller(<-r.own.callers)
	}
	answers := map[string]lifecycle.EtcdAnswer{}
	for address, a := range r.answers {
		answers[address] = a.EtcdAnswer
		r.own.admit(a)
	}
	r.step = r.election.Next(wire.Instant(time.Since(r.began)), answers)
	return r.step
}

func (r *rounds) say(waiting string) {
	isDue := waiting != r.said || time.Since(r.saidAt) > reminderInterval
	if isDue && time.Since(r.began) > quietTime {
		r.said, r.saidAt = waiting, time.Now()
		r.cfg.Logger.Warn("the takeover waits", "for", waiting)
	}
}

// stage writes the snapshot, the restored node and the record. A learner needs only the record: it
// joins with an empty directory.
func (r *rounds) stage(ctx context.Context, step lifecycle.ElectionStep) (err error) {
	own := r.own.State.Self
	rec := &record{answer: r.answers[step.From], Self: own.ID, Own: own.Position}
	write := func(to *os.File) error { return r.fetch(ctx, step.From, &rec.answer, to) }
	if step.From == "" {
		rec.Takeover, rec.Token, write = step.Takeover, rand.Text(), r.own.Export
	}
	switch {
	case rec.self().Learner:
		err = r.dir.stageAnew()
	case step.From != "" || !r.isOwnStaged:
		err = r.dir.stageSnapshot(write)
	}
	if r.isOwnStaged = false; err == nil && !rec.self().Learner {
		err = r.restore(ctx, rec)
	}
	if err != nil {
		return err
	}
	return errors.Join(r.dir.writeRecord(datadir.StagingDir, rec), syncPath(r.dir.path))
}

// restore creates the staged node from the staged snapshot, and describes that in rec.
func (r *rounds) restore(ctx context.Context, rec *record) error {
	snapshot, err := os.Open(r.dir.staged(snapshotFile))
	if err != nil {
		return err
	}
	defer snapshot.Close()
	c := *r.cfg
	rec.applyTo(&c)
	c.Dir, c.Cluster.Token = r.dir.staged(nodeDir), rec.Token
	done, err := node.Restore(c, repair.Backup{
		Name: snapshot.Name(), File: snapshot, Temp: r.dir.staged(), Alone: true, Stopped: ctx.Err,
	})
	if err != nil {
		return err
	}
	checksum := hex.EncodeToString(done.Checksum[:])
	if rec.Checksum != "" && rec.Checksum != checksum {
		return errors.New("the snapshot that another member has sent fails its checksum")
	}
	rec.Checksum, rec.Bytes = checksum, done.Bytes
	source, _ := rec.Takeover.Member(rec.Takeover.Source)
	c.Logger.Info("has converted the newest data of etcd", "source", source.Name,
		"revision", int64(done.First), "keys", done.Keys, "leases", done.Leases,
		"users", done.Users)
	return nil
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}
