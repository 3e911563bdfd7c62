package node

import (
	"context"
	"fmt"
)

// Takeover is what package takeover still has to do while the node runs.
type Takeover interface {
	// Answer answers a member that is taking over etcd's data. Calls may be concurrent.
	Answer(question []byte) ([]byte, error)
	// Finish is called once the node belongs to a cluster. It returns when ctx ends, or earlier. An
	// error ends the node.
	Finish(ctx context.Context, n *Node) error
}

func (n *Node) answerTakeover(question []byte) ([]byte, error) {
	if n.cfg.Takeover == nil {
		return nil, fmt.Errorf("%s was not started with miruvor etcd", n.cfg.Name)
	}
	return n.cfg.Takeover.Answer(question)
}

func (n *Node) finishTakeover() {
	if n.cfg.Takeover == nil {
		return
	}
	select {
	case <-n.stopping.Done():
	case <-n.membership.entered:
		if err := n.cfg.Takeover.Finish(n.stopping, n); err != nil {
			n.fail(fmt.Errorf("data: %w", err))
		}
	}
}
