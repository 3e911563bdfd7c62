package server

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// OutvotedBy is node.Node.OutvotedBy. Call it after a failure, and before Stop.
func (s *Server) OutvotedBy(ctx context.Context) (peers []string) { return s.node.OutvotedBy(ctx) }

// PrepareRebuild makes the next start of a stopped server set its data aside, and join peers.
func PrepareRebuild(c *node.Config, peers []string) error {
	to, err := dirOf(c).BeginRejoin(peers)
	if err != nil {
		return datadir.Explain(c.Dir, err)
	}
	c.Logger.Warn("the node starts again, and gets its data from the majority", "kept_in", to)
	return nil
}

func dirOf(c *node.Config) *datadir.Dir { return &datadir.Dir{Path: c.Dir, FS: vfs.Default} }

// continueRebuild makes a node join after PrepareRebuild, whatever its settings say.
func continueRebuild(c *node.Config) error {
	peers, err := dirOf(c).ContinueRejoin()
	if cl := &c.Cluster; peers != nil {
		cl.Join, cl.Members, cl.Hints = peers, nil, nil
		cl.MustExist, cl.MayFound, cl.Recorded = true, false, false
	}
	return err
}
