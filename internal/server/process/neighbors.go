package process

import (
	"net"
	"strings"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node"
)

// neighbors returns how many other nodes on this machine a node's settings name.
func neighbors(c *node.Config) int {
	own := machineOf(c.AdvertisePeer)
	var members, joined int
	for _, m := range c.Cluster.Members {
		if m.Name != c.Name && machineOf(m.Peer) == own {
			members++
		}
	}
	for _, peer := range c.Cluster.Join {
		if peer != c.AdvertisePeer && machineOf(peer) == own {
			joined++
		}
	}
	return max(members, joined)
}

// machineOf returns the host of a peer address.
func machineOf(peer string) string {
	u := netaddr.Split(peer)[0]
	host, _, _ := net.SplitHostPort(u.Addr)
	if u.Unix || host == "" || net.ParseIP(host).IsLoopback() {
		return "localhost"
	}
	return strings.ToLower(host)
}
