package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

const (
	// failureTopic has a health.Failure as its query.
	failureTopic = "failure"
	// announceMax is how long a peer that is not connected may delay the stop.
	announceMax = 500 * time.Millisecond
)

func reasonOf(err error) health.Reason {
	switch {
	case errors.Is(err, worker.ErrReverted):
		return health.Reverted
	case errors.Is(err, replica.ErrOldCopy):
		return health.OldCopy
	case errors.Is(err, replica.ErrDiverged):
		return health.OtherHistory
	case errors.Is(err, kv.ErrCorrupt):
		return health.CorruptData
	case errors.Is(err, syscall.EIO), errors.Is(err, syscall.EROFS),
		errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return health.DiskError
	}
	return health.OtherError
}

// announce tells the peers why the node stops.
func (m *monitor) announce(cause error) {
	n := m.node
	f := health.Failure{Node: n.self.ID, Started: m.facts().Started, Reason: reasonOf(cause)}
	if errors.Is(cause, ErrRemoved) {
		return
	}
	query, _ := json.Marshal(f) // numbers and strings always have a JSON form
	ctx, cancel := context.WithTimeout(n.stopping, announceMax)
	defer cancel()
	poll(ctx, pollPause, func() bool {
		return !slices.ContainsFunc(n.AskAll(ctx, failureTopic, query),
			func(a meter.Answer) bool { return errors.Is(a.Err, errNotConnected) })
	})
}

func (m *monitor) takeFailure(query []byte) []byte {
	var f health.Failure
	if json.Unmarshal(query, &f) == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.core.Failed(f)
	}
	return nil
}
