package ctl

import "github.com/miruvor/miruvor/internal/node/overview"

// topology is the merged state of a cluster, with the answer of each node.
type topology struct {
	overview.View
	views []overview.Answer
}

// merge combines the answers of the endpoints, at least one of which succeeded.
func merge(views []overview.Answer) topology {
	return topology{overview.Merge(views), views}
}
