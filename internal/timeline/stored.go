package timeline

import (
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Stored is Read for a replica that has the records. It lacks the samples that are not saved yet.
func Stored(record func(kv.RecordName) kv.Record, now time.Time) (Line, error) {
	older, olderErr := Decode(record(kv.RecordOlderTimes).Data)
	recent, recentErr := Decode(record(kv.RecordRecentTimes).Data)
	if err := errors.Join(olderErr, recentErr); err != nil {
		return nil, err
	}
	return older.Add(recent...).ordered(now.UnixMilli()), nil
}
