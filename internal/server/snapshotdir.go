package server

import "github.com/miruvor/miruvor/internal/node"

// snapshotDir returns the directory where a node writes snapshots before it sends them.
// The node's own directory has room for about as much as its data; one in memory has
// none.
func snapshotDir(c *node.Config) string {
	if c.Durability == node.DurabilityMemory {
		return ""
	}
	return c.Dir
}
