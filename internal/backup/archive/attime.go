package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// At returns the last revision up to a time that Write can restore. Without a history that has
// times, it is that of the last backup before.
func (p Past) At(ctx context.Context, t time.Time) (timeline.Moment, error) {
	if InFuture(t) {
		return timeline.Moment{}, fmt.Errorf("%s is in the future", t.Format(time.RFC3339))
	}
	for i, f := range slices.Backward(p.files) {
		if f.Time.After(t) {
			continue
		}
		end, times, err := p.timesAfter(ctx, f)
		if err != nil && p.Tenant == "" { // another tenant has its own times
			return timeline.Moment{}, err
		}
		m, tooEarly := times.At(t)
		switch {
		case tooEarly == nil && m.Revision < end.Revision:
			return m, nil
		case tooEarly == nil:
			return asOfBackup(t, end.Revision, end.Time), nil
		case t.Sub(f.Time) < time.Second, len(times) > 0 && times[0].From > t.UnixMilli():
			// The backup may have later writes: the time in its name is rounded down.
		case i+1 < len(p.files) && p.files[i+1].Revision == f.Revision:
			return asOfBackup(t, f.Revision, p.files[i+1].Time), nil
		default:
			return asOfBackup(t, f.Revision, f.Time), nil
		}
	}
	return timeline.Moment{}, fmt.Errorf("%s is too early: the first backup began at %s",
		t.UTC().Format(time.RFC3339), p.files[0].Time.UTC().Format(time.RFC3339))
}

// asOfBackup returns the moment of t, if nothing is known after a backup.
func asOfBackup(t time.Time, rev kv.Revision, begun time.Time) timeline.Moment {
	return timeline.Moment{At: t, Revision: rev, PrecisionSeconds: max(t.Sub(begun).Seconds(), 0)}
}

// timesAfter returns the header and the times of the history that follows a backup, if any.
func (p Past) timesAfter(ctx context.Context, f File) (backup.Header, timeline.Line, error) {
	history, err := p.openHistory(ctx, f)
	if errors.Is(err, errNoHistory) {
		return backup.Header{}, nil, nil
	}
	if err != nil {
		return backup.Header{}, nil, err
	}
	defer history.Close()
	return backup.ReadTimes(history.Name, history)
}
