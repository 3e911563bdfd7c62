package archive

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/versions"
)

// Idle timeouts of requests to a store.
const (
	answerTimeout   = 50 * time.Second
	downloadTimeout = 25 * time.Second
	// partTimeout leaves a slow link time to send what the socket has buffered.
	partTimeout = 2 * time.Minute
	// completeTimeout is long because some stores copy all parts to complete an upload.
	completeTimeout = 15 * time.Minute
	// abortTimeout is short because a node that stops can't wait.
	abortTimeout = 3 * time.Second
)

// patient repeats the reads of a backup for some minutes. One that takes hours must not start again
// because a node restarts.
var patient = versions.Retry{For: 5 * time.Minute, Timeout: 30 * time.Second}

// How long to retry a transfer that makes no progress. Downloads give up sooner, because
// a user is waiting.
const (
	downloadRetryFor = 45 * time.Second
	uploadRetryFor   = 5 * time.Minute
	transferPause    = time.Second
)

// errUnavailable is a transient failure of the store or the network.
var errUnavailable = errors.New("the store is unavailable")

// retry repeats a request while it fails with errUnavailable, for about the given duration.
func retry(ctx context.Context, long time.Duration, request func() error) error {
	for until := time.Now().Add(long); ; {
		err := request()
		if !errors.Is(err, errUnavailable) || time.Now().After(until) {
			return err
		}
		select {
		case <-time.After(transferPause):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// watchdog cancels a request that makes no progress.
type watchdog struct {
	ctx     context.Context
	timer   *time.Timer
	timeout time.Duration
	cancel  context.CancelCauseFunc
}

// watch returns a context that ends with errUnavailable unless the watchdog is reset in time. The
// caller stops the watchdog, which ends the context too.
func (b *bucket) watch(ctx context.Context, timeout time.Duration) (context.Context, watchdog) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() {
		cancel(kv.Because(errUnavailable, "no answer from %s for %v", b.at.endpoint.Host, timeout))
	})
	return ctx, watchdog{ctx, timer, timeout, cancel}
}

func (w watchdog) reset() {
	w.timer.Reset(w.timeout)
	noteProgress(w.ctx)
}

func (w watchdog) pause() { w.timer.Stop() }

func (w watchdog) stop() {
	w.pause()
	w.cancel(nil)
}
