package httpapi_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// silentCluster is a cluster of which no node answers.
type silentCluster struct{}

func (silentCluster) Answer(string, func([]byte) []byte)       {}
func (silentCluster) TenantName(kv.ShardID) string             { return "" }
func (silentCluster) NodeName(kv.NodeID) string                { return "fake" }
func (silentCluster) KnownRevision() kv.Revision               { return 1 }
func (silentCluster) TakeSyncs() (mean, longest time.Duration) { return 0, 0 }

func (silentCluster) AskAll(context.Context, string, []byte) []meter.Answer {
	return []meter.Answer{{Node: 1, Name: "fake", Err: errors.New("it is down")}}
}

func newMeter(t *testing.T) *meter.Meter {
	m := meter.New(silentCluster{}, meter.Options{})
	t.Cleanup(m.Close)
	return m
}
