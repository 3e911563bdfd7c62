package member

import (
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Reset durably turns an undecided node's directory into a new one. The node gets
// another incarnation, and its records of peers are deleted.
func Reset(e engine.Engine) error {
	b := e.NewBatch()
	start, end := []byte{byte(keyspace.SpaceNode)}, []byte{byte(keyspace.SpaceNode) + 1}
	if err := b.DeleteRange(start, end); err != nil {
		return err
	}
	return commitDurably(e, b)
}
