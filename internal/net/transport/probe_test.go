package transport

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/health"
)

// A probe for lost long packets stays long on a link that compresses.
func TestLongProbeDoesNotShrink(t *testing.T) {
	z := &compressor{always: true}
	if short, shrunk := z.shrink(health.Probe{Long: true}.Padding(), 0); shrunk {
		t.Errorf("it has %d bytes", len(short))
	}
}
