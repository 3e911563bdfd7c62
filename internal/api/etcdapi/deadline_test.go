package etcdapi

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestFailureNearDeadline(t *testing.T) {
	const soon = deadlineNear / 2
	for _, c := range []struct {
		err       error
		age, left time.Duration
		want      codes.Code
	}{
		{kv.ErrUncertain, 0, soon, codes.DeadlineExceeded},
		{kv.ErrTimeout, time.Minute, time.Second, codes.Unavailable},
		{kv.ErrTooManyRequests, soon, soon, codes.DeadlineExceeded},
		{kv.ErrTooManyRequests, 0, soon, codes.Unavailable},
		{kv.ErrCompacted, soon, soon, codes.OutOfRange},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.left)
			defer cancel()
			if got := codeOf(awaitNearDeadline(ctx, toEtcdError(c.err), c.age)); got != c.want {
				t.Errorf("%v after %v, %v left: %v, want %v", c.err, c.age, c.left, got, c.want)
			}
		})
	}
}
