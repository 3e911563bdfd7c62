package pebble

import (
	"sync"
	"time"
)

const (
	// Blob files that follow one another within busyGap are written at megabytes a second.
	busyGap = 5 * time.Second
	// readsLast is how long one expects more reads of long values after one.
	readsLast = time.Minute
)

// blobTraffic decides whether a blob file is written past the page cache. That halves the
// cost of writing it, but the first read of each value then waits for the disk. So it is
// done only while long values come fast and none are read, as on followers and in imports.
type blobTraffic struct {
	mu sync.Mutex
	// created and opened are when a blob file was last created, and opened for reading.
	created, opened time.Time
}

// create notes a new file, and reports whether to write it past the page cache.
func (t *blobTraffic) create(now time.Time) (direct bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	direct = now.Sub(t.created) < busyGap && now.Sub(t.opened) > readsLast
	t.created = now
	return direct
}

// open notes that a file is opened, which Pebble does when it first reads a value of it.
func (t *blobTraffic) open(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.opened = now
}
