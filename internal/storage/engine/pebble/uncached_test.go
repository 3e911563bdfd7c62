package pebble

import (
	"testing"
	"time"
)

func TestBlobsAreDirectWhileManyAreWrittenAndNoneRead(t *testing.T) {
	var traffic blobTraffic
	now := time.Unix(1e9, 0)
	create := func(after time.Duration, want bool, when string) {
		t.Helper()
		if now = now.Add(after); traffic.create(now) != want {
			t.Errorf("%s: direct is %v", when, !want)
		}
	}
	create(0, false, "the first file")
	traffic.written(unreadBytesMax - 1)
	create(time.Second, false, "after a few")
	traffic.written(1)
	create(time.Second, true, "after many")
	create(busyGap, false, "after a pause")
	create(time.Second, true, "right after that")
	traffic.open()
	create(time.Second, false, "after a read")
}
