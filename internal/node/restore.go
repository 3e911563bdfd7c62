package node

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Restore creates the directory of c's node from a backup: see repair.Restore.
func Restore(c Config, from repair.Backup) (repair.Restoration, error) {
	c = c.withDefaults()
	if err := c.validateRestore(from.Bump); err != nil {
		return repair.Restoration{}, err
	}
	shards, err := c.Cluster.layout().Build()
	if err != nil {
		return repair.Restoration{}, err
	}
	to := repair.Target{
		Dir:    &datadir.Dir{Path: c.Dir, FS: c.hooks.fs, Desc: describeNew(c, 0)},
		Shards: shards, SegmentBytes: c.hooks.segmentBytes,
		Engine: engine.Options{
			MemtableBytes: c.hooks.memtableBytes, Compactions: compactionCount(), Logger: c.Logger,
		},
		Cluster: func(checksum [sha256.Size]byte, first kv.Revision) (kv.ClusterID, string) {
			cl := c.Cluster
			cl.Token = cl.restoredToken(checksum, first, &from)
			return cl.id(), cl.Token
		},
	}
	for _, n := range c.Cluster.nodes() {
		to.Nodes = append(to.Nodes, n.ID)
		if n.Name == c.Name {
			to.Node = n.ID
		}
	}
	done, err := repair.Restore(to, from)
	if err == nil && len(c.Cluster.Members) > 1 { // a single node may not know its address
		err = recordFounders(to.Dir, c)
	}
	return done, err
}

// tokenPrefix is the prefix of the tokens of clusters that started from a backup, before
// a hash: only nodes that restored the backup may found them.
const tokenPrefix = "restored-"

// restoredToken returns the token of a cluster that starts from a backup, with first
// revision at. Other backups and options lead to other tokens. If cl has no token, it depends on
// the addresses, as without a backup.
func (cl Cluster) restoredToken(
	checksum [sha256.Size]byte, at kv.Revision, from *repair.Backup,
) string {
	h := sha256.New()
	fmt.Fprintf(h, "%x %d %s %s", checksum, int64(at), cl.id(), cl.Token)
	if from.WithoutUsers {
		fmt.Fprint(h, " without users")
	}
	if from.Raise || from.ReadOnly {
		fmt.Fprint(h, " ", from.Raise, from.ReadOnly)
	}
	return tokenPrefix + hex.EncodeToString(h.Sum(nil)[:sha256.Size/2])
}

// isRestored reports whether the token belongs to a cluster that started from a backup.
func (cl Cluster) isRestored() bool {
	digits, ok := strings.CutPrefix(cl.Token, tokenPrefix)
	sum, err := hex.DecodeString(digits)
	return ok && err == nil && len(sum) == sha256.Size/2 // people choose restored-1 too
}

func (c Config) validateRestore(bump kv.Revision) error {
	err := c.Validate()
	if c.Durability == DurabilityMemory {
		err = errors.Join(err, kv.Invalid("durability: memory can't begin with a backup; "+
			"restore it with sync or os, or copy keys with miruvor dump and miruvor load"))
	}
	if bump < 0 || bump > repair.FirstRevisionMax {
		err = errors.Join(err, kv.Invalid("bump-revision: %d is outside 0 to %d", int64(bump),
			int64(repair.FirstRevisionMax)))
	}
	if c.Cluster.OnlyJoins() {
		err = errors.Join(err, kv.Invalid("initial-cluster: these settings join a cluster, and "+
			"list no founders, so each restored node would be a cluster of its own. Give all "+
			"nodes the same --initial-cluster. Or restore only one node, with --join \"\" and "+
			"--initial-cluster-state new, and start the others with empty directories and --join"))
	}
	if c.Cluster.isRestored() {
		err = errors.Join(err, kv.Invalid("initial-cluster-token: %q is that of a cluster which "+
			"another restore has made; leave it out, or choose one", c.Cluster.Token))
	}
	return err
}

// OnlyJoins reports whether the settings join a cluster whose founders they don't name.
func (cl Cluster) OnlyJoins() bool {
	return !cl.listsFounders() || cl.MustExist && !cl.MayFound && len(cl.Members) <= 1
}
