package load

import (
	"context"
	"testing"
	"time"
)

func TestOnlyAcknowledgementsEndAPause(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	var acks acknowledgements
	acks.add(at(0), at(5), nil)
	acks.add(at(5), at(10), nil)
	acks.add(at(15), at(400), context.DeadlineExceeded)
	acks.add(at(700), at(710), nil)
	acks.add(at(10), at(900), nil)
	if got := acks.longestGap(); got != 700*time.Millisecond || !acks.began.Equal(at(700)) {
		t.Errorf("a pause of %v; the last put began at %v", got, acks.began)
	}
}
