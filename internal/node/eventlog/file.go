package eventlog

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"iter"
	"time"
)

const (
	// A record is written within writePause, which is enough for kill -9, and synced within
	// syncPause. A failed write is repeated after syncPause.
	writePause = 10 * time.Millisecond
	syncPause  = time.Second
)

// File is where a node keeps its events. Its methods may hang.
type File interface {
	// Read returns nothing if there is no file yet.
	Read() ([]byte, error)
	// Append may write a part of the data if it fails.
	Append(data []byte, sync bool) error
	// Replace is atomic and durable.
	Replace(data []byte) error
}

// saved describes the file. Only keepSaved uses it while the log runs.
type saved struct {
	// arrival is that of the last record in the file. lines includes dropped records.
	arrival uint64
	lines   int
}

func (l *Log) keepSaved(ctx context.Context) {
	var syncDue <-chan time.Time
	for last := false; !last; {
		sync := true
		select {
		case <-l.unsaved:
			sync = false
		case <-syncDue:
			syncDue = nil
		case <-ctx.Done():
			last = true
		}
		if !sync && syncDue == nil {
			syncDue = time.After(syncPause)
		}
		if err := l.save(sync); err != nil {
			l.failures.Inc()
			signal(l.unsaved)
			pause(ctx, syncPause)
		}
		pause(ctx, writePause)
	}
}

// save appends the new records, or replaces the file if most of its records were dropped.
func (l *Log) save(sync bool) (err error) {
	l.lock()
	from, arrival := l.saved, l.records.arrivals
	replace := from.lines > 2*len(l.records.list)+kindMax
	if replace {
		from = saved{}
	}
	list := l.records.after(from.arrival)
	l.mu.Unlock()
	if replace {
		err = l.file.Replace(encode(list))
	} else {
		err = l.file.Append(encode(list), sync)
		l.saved.lines += len(list) // a failed write may have added them too
	}
	if err == nil {
		l.saved = saved{arrival, from.lines + len(list)}
	}
	return err
}

// encode returns a line for each record: its checksum and its JSON. The line break comes first, so
// that a torn line does not spoil the next.
func encode(list []record) (data []byte) {
	for i := range list {
		text := marshal(&list[i])
		data = fmt.Appendf(data, "\n%s %s", checksum(text), text)
	}
	return data
}

// decode skips damaged lines.
func decode(data []byte) iter.Seq[record] {
	return func(yield func(record) bool) {
		for line := range bytes.SplitSeq(data, []byte("\n")) {
			// After a power failure a file may end with zeros.
			sum, text, _ := bytes.Cut(bytes.TrimRight(line, "\x00"), []byte(" "))
			var r record
			if string(sum) == checksum(text) && json.Unmarshal(text, &r) == nil && !yield(r) {
				return
			}
		}
	}
}

func checksum(text []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) }

func marshal(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic(err) // numbers, strings and the times of clocks always have a JSON form
	}
	return data
}
