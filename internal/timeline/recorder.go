package timeline

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	// interval is the time between two samples. A multiple of the heartbeat needs no wake-up.
	interval = 200 * time.Millisecond
	// saveTimeout bounds the saving of a sample, and a reader's wait for it.
	saveTimeout = time.Second
	// A record is replaced as a whole. So new samples go to a short one, and from there to the
	// long one, at most once a minute. A sample takes about 5 bytes.
	recentMax = 300
	olderMax  = 16 << 10
)

// Cluster is a node's access to its cluster.
type Cluster interface {
	kv.RecordStore
	Range(context.Context, kv.RangeRequest) (kv.RangeResponse, error)
}

// Current returns the cluster's revision, by a linearizable read of no keys.
func Current(ctx context.Context, c Cluster) (kv.Revision, error) {
	resp, err := c.Range(ctx, kv.RangeRequest{Range: kv.Range{Start: []byte{0}, End: []byte{0}}})
	return resp.Revision, err
}

// Source returns the cluster's revision and the time at which it was current, or 0 if this node
// does not assign revisions, or does not know the time.
type Source func(context.Context) (kv.Revision, time.Time)

// Record samples the revision until stop is called. Each node calls it.
func Record(c Cluster, assigned Source, log *slog.Logger) (stop func()) {
	r := &recorder{cluster: c, lastAssigned: assigned, log: log}
	return start(r.run)
}

func start(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// everyInterval calls step until ctx ends, and then once more.
func everyInterval(ctx context.Context, step func()) {
	for {
		select {
		case <-sched.Beat(interval):
			step()
		case <-ctx.Done():
			step()
			return
		}
	}
}

type recorder struct {
	cluster      Cluster
	lastAssigned Source
	log          *slog.Logger
	sampler
}

func (r *recorder) run(ctx context.Context) {
	everyInterval(ctx, func() {
		if ctx.Err() == nil {
			r.step(ctx, saveTimeout)
		} else {
			r.step(context.WithoutCancel(ctx), interval)
		}
	})
}

func (r *recorder) step(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if rev, at := r.lastAssigned(ctx); rev != 0 {
		r.add(rev, at)
	}
	if len(r.unsaved) == 0 {
		return
	}
	if err := r.save(ctx, r.cluster); err != nil {
		r.log.Debug("the times of revisions are not saved yet", "error", err)
		return
	}
	r.unsaved = nil
}

// sampler collects the samples of one tenant.
type sampler struct {
	// seen is the last sampled revision. It was still current at seenAt.
	seen    kv.Revision
	seenAt  int64
	unsaved Line
}

func (s *sampler) add(rev kv.Revision, at time.Time) {
	if rev != s.seen {
		s.unsaved = s.unsaved.Add(Sample{rev, s.seenAt, at.UnixMilli()}).thin(olderMax)
	}
	s.seen, s.seenAt = rev, at.UnixMilli()
}

// save adds the unsaved samples to the records. It is idempotent.
func (s *sampler) save(ctx context.Context, c Cluster) error {
	recent, version, err := readRecord(ctx, c, kv.RecordRecentTimes)
	if err != nil {
		return err
	}
	saved := recent.Last().Revision
	fresh := s.unsaved[s.unsaved.index(saved+1):]
	if s.seen < saved {
		// Either a later leader has saved more, or a following cluster has started over.
		if current, err := Current(ctx, c); err != nil || current >= saved {
			return err
		}
		fresh = s.unsaved
	}
	if len(fresh) == 0 {
		return nil
	}
	for _, next := range fresh {
		recent = recent.Add(next)
	}
	return storeRecent(ctx, c, recent, version)
}

// storeRecent replaces a version of the recent record. If that is full, its samples become older.
func storeRecent(ctx context.Context, c Cluster, recent Line, version uint64) error {
	if len(recent) > recentMax {
		if err := addToOlder(ctx, c, recent); err != nil {
			return err
		}
		recent = Line{recent.Last()}
	}
	_, err := c.ReplaceRecord(ctx, kv.RecordRecentTimes, version, recent.Encode())
	return err
}

func addToOlder(ctx context.Context, c Cluster, recent Line) error {
	older, version, err := readRecord(ctx, c, kv.RecordOlderTimes)
	if err == nil {
		data := older.Add(recent...).thin(olderMax).Encode()
		_, err = c.ReplaceRecord(ctx, kv.RecordOlderTimes, version, data)
	}
	return err
}

func readRecord(
	ctx context.Context, c Cluster, name kv.RecordName,
) (l Line, version uint64, err error) {
	record, err := c.Record(ctx, name, 0)
	if err == nil {
		l, err = Decode(record.Data)
	}
	return l, record.Version, err
}

// Read is Recorded without setbacks, to find revisions by their time.
func Read(ctx context.Context, c Cluster, upTo kv.Revision) (Line, error) {
	l, err := Recorded(ctx, c, upTo)
	return l.ordered(sched.Now(c).UnixMilli()), err
}

// Recorded returns a line that includes a revision which exists. It waits up to a second for the
// sample of that revision, and otherwise ends with one that lasts until now.
func Recorded(ctx context.Context, c Cluster, upTo kv.Revision) (Line, error) {
	began := sched.Now(c).UnixMilli()
	recent, _, err := readRecord(ctx, c, kv.RecordRecentTimes)
	if d, ok := c.(Delayed); ok && err == nil && recent.Last().Revision < upTo {
		d.RequestTimes(ctx)
	}
	const pause = interval / 5
	for range saveTimeout / pause {
		if err != nil || recent.Last().Revision >= upTo {
			break
		}
		time.Sleep(pause)
		recent, _, err = readRecord(ctx, c, kv.RecordRecentTimes)
	}
	if err != nil {
		return nil, err
	}
	older, _, err := readRecord(ctx, c, kv.RecordOlderTimes) // second, or samples may be in neither
	l := older.Add(recent...)
	if l.Last().Revision < upTo {
		l = l.Add(Sample{Revision: upTo, To: max(began, l.Last().To)})
	}
	return l, err
}

// clockSkewMax is how far a client's clock may be ahead.
const clockSkewMax = 5 * time.Second

// RevisionAt returns the revision at a time. It returns kv.ErrInvalid for the future, and for a
// time before the first that is known.
func RevisionAt(ctx context.Context, c Cluster, t, now time.Time) (Moment, error) {
	if t.Sub(now) > clockSkewMax {
		return Moment{}, kv.Invalid("%s is in the future: it is %s on this node",
			t.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	current, err := Current(ctx, c)
	if err != nil || !t.Before(now) {
		return Moment{At: now.UTC(), Revision: current, RevisionMax: current}, err
	}
	line, err := Read(ctx, c, current)
	if err != nil {
		return Moment{}, err
	}
	return line.At(t)
}
