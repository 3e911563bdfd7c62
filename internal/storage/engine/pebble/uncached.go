package pebble

import (
	"sync"
	"time"
)

const (
	// Blob files that follow one another within busyGap are written at megabytes a second.
	busyGap = 5 * time.Second
	// unreadBytesMax is how many bytes of blob files go into the page cache after one was read.
	unreadBytesMax = 256 << 20
)

// blobTraffic decides whether a blob file is written past the page cache. That halves the
// cost of writing it, but the first read of each value then waits for the disk. So it is
// done only while long values come fast and none are read, as on followers and in imports.
type blobTraffic struct {
	mu sync.Mutex
	// created is when the last blob file was created.
	created time.Time
	// unread is the size of those that were written since one was opened for reading.
	unread int64
}

// create notes a new file, and reports whether to write it past the page cache.
func (t *blobTraffic) create(now time.Time) (direct bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	direct = now.Sub(t.created) < busyGap && t.unread >= unreadBytesMax
	t.created = now
	return direct
}

// written notes the size of a complete file.
func (t *blobTraffic) written(bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unread += bytes
}

// open notes that a file is opened, which Pebble does when it first reads a value of it.
func (t *blobTraffic) open() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unread = 0
}
