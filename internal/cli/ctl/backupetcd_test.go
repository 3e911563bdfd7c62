package ctl

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// dyingNode answers only until a given time.
type dyingNode struct {
	*kvfake.Store
	until time.Time
}

var errDead = errors.New("nobody answers")

// Status implements kv.Store.
func (n dyingNode) Status(ctx context.Context) (kv.Status, error) {
	if time.Now().After(n.until) {
		return kv.Status{}, errDead
	}
	return n.Store.Status(ctx)
}

// TestSnapshotOfADeadNode: a client that waits for a snapshot gets an error if the node
// dies.
func TestSnapshotOfADeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		node := storeWithTimeout{dyingNode{kvfake.New(), begin.Add(time.Minute)}, time.Second}
		ctx, end := whileAnswered(t.Context(), node)
		defer end()
		<-ctx.Done()
		if took := time.Since(begin); context.Cause(ctx) != errDead || took < time.Minute ||
			took > time.Minute+2*nodeCheckPause {
			t.Errorf("%v after %v", context.Cause(ctx), took)
		}
	})
}
