package etcdapi

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// deadlineNear is the longest that a failed call waits for its deadline.
const deadlineNear = 200 * time.Millisecond

// awaitNearDeadline returns the error for a call that has failed at some age. Queues and workers
// give up a little before the client's deadline. etcd does not, so its clients expect their own
// context's error then. A refusal that comes in the first half of a call's time is not delayed.
func awaitNearDeadline(ctx context.Context, err error, age time.Duration) error {
	deadline, ok := ctx.Deadline()
	left := time.Until(deadline)
	gaveUp := errors.Is(err, rpctypes.ErrGRPCTimeout) ||
		errors.Is(err, errTooMany) && age >= left
	if !ok || !gaveUp || left > deadlineNear {
		return err
	}
	<-ctx.Done()
	return toEtcdError(ctx.Err())
}
