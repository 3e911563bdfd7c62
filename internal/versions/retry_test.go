package versions

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestOnlyTemporaryErrorsAreRetried(t *testing.T) {
	const short = 4400 * time.Millisecond
	hang := func(ctx context.Context) error {
		<-ctx.Done()
		return ctx.Err()
	}
	for _, test := range []struct {
		retry Retry
		err   error
		took  time.Duration
	}{
		{Retry{}, kv.ErrNoLeader, short},
		{Retry{}, kv.ErrStopped, short},
		{Retry{}, kv.ErrUnreachable, short},
		{Retry{}, kv.ErrTooLarge, 0},
		{Retry{}, kv.ErrCompacted, 0},
		{Retry{}, io.ErrShortWrite, 0},
		{Retry{For: 10 * time.Second}, kv.ErrUncertain, short + 6*time.Second},
		{Retry{Timeout: time.Second}, context.DeadlineExceeded, short + 5*time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			request, began := func(context.Context) error { return test.err }, time.Now()
			if test.retry.Timeout > 0 {
				request = hang
			}
			err := test.retry.Do(t.Context(), request)
			if took := time.Since(began); !errors.Is(err, test.err) || took != test.took {
				t.Errorf("%+v with %v: %v after %v", test.retry, test.err, err, took)
			}
		})
	}
}
