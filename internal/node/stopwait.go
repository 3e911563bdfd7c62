package node

import (
	"context"

	"github.com/miruvor/miruvor/internal/core/placement"
)

// AskToStop returns nil if the node may stop now (placement.Safety.MayStop), or else the reason.
// From the first call on, other nodes see that it wants to stop. It goes on serving.
func (n *Node) AskToStop(ctx context.Context) error {
	n.wantsToStop.Store(true)
	reports, err := n.reports(ctx)
	if err != nil {
		return err
	}
	m := n.namedMap()
	return placement.Assess(&m, reports).MayStop(n.self.ID)
}
