package follow

import (
	"context"
	"errors"

	"github.com/miruvor/miruvor/internal/kv"
)

// Forgetful is a Source that may list a fence which it no longer obeys. Before 3.6, etcd obeys only
// the last alarm that was raised, and none once any is disarmed.
type Forgetful interface {
	// MayForgetFence is about the member that has last listed the alarms. It does not block.
	MayForgetFence() bool
}

// obeysFence reports whether a source that lists a fence refuses writes.
func obeysFence(ctx context.Context, source Source) (bool, error) {
	if f, ok := source.(Forgetful); !ok || !f.MayForgetFence() {
		return true, nil // a probe would cost it a log entry
	}
	_, err := source.Txn(ctx, probe)
	if errors.Is(err, kv.ErrFenced) {
		return true, nil
	}
	return false, err
}

// renewFence is raiseFence for a source that may list the fence already.
func renewFence(ctx context.Context, source Source, f fenceID) error {
	if err := raiseFence(ctx, source, f); !errors.Is(err, errIgnoresFence) {
		return err
	}
	if _, err := source.ClearAlarm(ctx, f.alarm()); err != nil {
		return err
	}
	return raiseFence(ctx, source, f)
}
