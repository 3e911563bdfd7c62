package replica

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestLongEffectsWaitForTheUpgrade: a follower of 0.2.0 would refuse the append for ever.
func TestLongEffectsWaitForTheUpgrade(t *testing.T) {
	b := DefaultBounds()
	err := b.CheckEffect(kv.ValueBytesMax, feature.All(feature.Level020))
	if !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("with a node of 0.2.0: %v", err)
	}
	if err := b.CheckEffect(kv.ValueBytesMax, feature.All(feature.Current)); err != nil {
		t.Error(err)
	}
}
