package node

import (
	"errors"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// isolatedNode reaches no node of the system shard.
type isolatedNode struct{ adminNode }

func (isolatedNode) isRunning(kv.NodeID) bool { return false }

// A leader that has just lost its majority has the removal in its log.
func TestUncertainRemovalMayStillBeMade(t *testing.T) {
	a, _ := newLaggingAdmin(t)
	a.node = isolatedNode{}
	err := a.explainNoMajority(kv.ErrUncertain, 2)
	if !errors.Is(err, kv.ErrUncertain) || !strings.Contains(err.Error(), "may still be made") {
		t.Error(err)
	}
}
