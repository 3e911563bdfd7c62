package kv

import (
	"context"
	"testing"
)

// A layer sees what earlier ones have set, also through other contexts, and can't change theirs.
func TestEnvelope(t *testing.T) {
	type otherKey struct{}
	routed := WithRoute(context.WithValue(t.Context(), otherKey{}, 1), 7)
	between, cancel := context.WithCancel(routed)
	last := WithContinuation(between)
	if RouteOf(last) != 7 || !IsContinuation(last) || last.Value(otherKey{}) != 1 {
		t.Errorf("the last context has %+v", EnvelopeOf(last))
	}
	if IsContinuation(routed) || RouteOf(t.Context()) != 0 {
		t.Error("an earlier context has changed")
	}
	if cancel(); last.Err() == nil {
		t.Error("the envelope outlives its parent")
	}
}
