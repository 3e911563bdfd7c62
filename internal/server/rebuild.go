package server

import (
	"context"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/server/config"
)

// OutvotedBy is node.Node.OutvotedBy. Call it after a failure, and before Stop.
func (s *Server) OutvotedBy(ctx context.Context) (peers []string) { return s.node.OutvotedBy(ctx) }

// PrepareRebuild sets the data of a stopped server aside, and changes c so that it joins peers.
func PrepareRebuild(c *config.Resolved, peers []string) error {
	if err := datadir.CheckUnlocked(vfs.Default, c.Node.Dir); err != nil {
		return err
	}
	to, err := (&datadir.Dir{Path: c.Node.Dir, FS: vfs.Default}).SetContentsAside()
	if err != nil {
		return datadir.Explain(c.Node.Dir, err)
	}
	c.Node.Logger.Warn("the node starts again, and gets its data from the majority", "kept_in", to)
	cl := &c.Node.Cluster
	cl.Join, cl.Members, cl.Hints = peers, nil, nil
	cl.MustExist, cl.MayFound, cl.Recorded = true, false, false
	return nil
}
