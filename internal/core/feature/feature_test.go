package feature

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestRefusalNamesTheRelease(t *testing.T) {
	err := SignOuts.Check(Previous)
	const want = "a token can be signed out once all nodes of the cluster are connected, " +
		"and run Miruvor 0.5.0 or later"
	if !errors.Is(err, kv.ErrNotReady) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	if err := SignOuts.Check(Current); err != nil {
		t.Error(err)
	}
}
