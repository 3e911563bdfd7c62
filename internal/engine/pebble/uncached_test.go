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
	create(time.Second, true, "a second later")
	create(busyGap, false, "after a pause")
	traffic.open(now)
	for range readsLast / time.Second {
		create(time.Second, false, "after a read")
	}
	create(time.Second, true, "long after the read")
}
