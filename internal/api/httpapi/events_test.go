package httpapi_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/eventlog"
)

func (silentCluster) Peers() []kv.NodeID     { return []kv.NodeID{2} }
func (silentCluster) Now() (time.Time, bool) { return time.Now(), false }

func (silentCluster) Ask(context.Context, kv.NodeID, []byte) ([]byte, error) {
	return nil, errors.New("it is down")
}

func newEvents(t *testing.T) *eventlog.Log {
	events, dir := eventlog.New(), datadir.InMemory(datadir.Description{})
	if err := events.Open(silentCluster{}, dir.Events()); err != nil {
		t.Fatal(err)
	}
	log := slog.New(events.Handler(slog.DiscardHandler))
	log.Info("started", event.Node)
	log.Warn("Compact: refused", event.Command, event.UserKey, "ann", "revision", 7)
	return events
}
