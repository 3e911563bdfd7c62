package config

import (
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// isolateReadOnly makes a node that was restored to be read a cluster of its own. Such a node often
// runs with a copy of production's settings, so it drops all that would reach other nodes, another
// cluster or the backups, and the compaction that would remove what is to be read.
func (c *Config) isolateReadOnly() {
	c.ReadOnly = c.ReadOnly || datadir.IsReadOnly(c.Dir)
	if !c.ReadOnly {
		return
	}
	c.InitialCluster, c.MemberURLs, c.Discovers, c.Join = nil, "", false, nil
	c.AdvertiseClient, c.AdvertisePeer = "", ""
	c.InitialClusterState, c.InitialClusterToken, c.FoundUntil = "new", "", ""
	c.Follow, c.FollowUser, c.FollowUserFile, c.FollowCerts = nil, "", "", certs.Files{}
	c.BackupTo, c.BackupHistory, c.BackupEncryptTo, c.CompactionRetention = "", false, nil, "0"
}
