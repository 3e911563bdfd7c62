package gateway

import (
	"net/http"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowClient takes a write after pause, unless a deadline is set before.
type slowClient struct {
	http.ResponseWriter
	pause time.Duration
	cut   chan struct{}
}

func (c *slowClient) Write(b []byte) (int, error) {
	select {
	case <-time.After(c.pause):
		return len(b), nil
	case <-c.cut:
		return 0, os.ErrDeadlineExceeded
	}
}

func (c *slowClient) SetWriteDeadline(time.Time) error {
	close(c.cut)
	return nil
}

// TestUnreadAnswersAreBounded: of ten clients that do not read, only as many keep their answers as
// there is room for. One that reads slowly gets all of it.
func TestUnreadAnswersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var unsent, failed atomic.Int64
		answer := make([]byte, unsentBytesMax*3/4)
		send := func(pause time.Duration) error {
			client := &slowClient{pause: pause, cut: make(chan struct{})}
			_, err := countingWriter{client, &unsent}.Write(answer)
			return err
		}
		for range 10 {
			go func() {
				if send(time.Minute) != nil {
					failed.Add(1)
				}
			}()
		}
		if err := send(time.Second); err != nil {
			t.Errorf("the slow client: %v", err)
		}
		if got := failed.Load(); got != 9 || unsent.Load() != int64(len(answer)) {
			t.Errorf("%d were disconnected, want 9; %d bytes are held", got, unsent.Load())
		}
		time.Sleep(1000 * time.Minute)
		if got := unsent.Load(); got != 0 {
			t.Errorf("%d bytes are counted in the end", got)
		}
	})
}

// TestUnreadAnswersDoNotPileUp: clients that don't read keep coming, with 30 MiB a second.
func TestUnreadAnswersDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var unsent atomic.Int64
		answer, most := make([]byte, 6<<20), int64(0)
		for range 150 {
			client := &slowClient{pause: time.Minute, cut: make(chan struct{})}
			go func() { _, _ = countingWriter{client, &unsent}.Write(answer) }()
			time.Sleep(time.Second / 5)
			most = max(most, unsent.Load())
		}
		if most > 3*unsentBytesMax {
			t.Errorf("they held up to %d MiB", most>>20)
		}
		time.Sleep(100 * time.Minute)
	})
}
