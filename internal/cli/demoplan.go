package cli

import (
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/cli/settings"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server/config"
)

// configs returns the configurations of the demo's nodes, n1 and so on.
func (d *demoCommand) configs() (configs []*config.Resolved, err error) {
	c := d.base
	c.InitialShards, c.SplitAt, c.AutoSplit = d.shards, d.splitAt, false
	if d.ephemeral {
		c.Durability = string(node.DurabilityMemory)
	}
	for i, port := range d.peerPorts {
		c.InitialCluster = append(c.InitialCluster,
			node.Member{Name: fmt.Sprintf("n%d", i+1), Peer: loopback(port)})
	}
	for i, m := range c.InitialCluster {
		c.Name, c.Dir = m.Name, filepath.Join(d.data, m.Name)
		c.Client, c.Peer, c.AdvertisePeer = loopback(d.clientPorts[i]), m.Peer, m.Peer
		resolved, err := c.Resolve()
		if err != nil {
			return nil, err
		}
		resolved.Node.Cluster.Shards = d.shards // Resolve takes 1 for "as many as SplitAt makes"
		configs = append(configs, resolved)
	}
	return configs, nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// demoClientPorts are the client ports of etcd's own local cluster, and more in the
// same pattern.
var demoClientPorts = portList{2379, 22379, 32379, 42379, 52379, 62379, 12379}

// completePorts fills in the ports and returns all errors.
func (d *demoCommand) completePorts() []error {
	if len(d.clientPorts) == 0 {
		d.clientPorts = slices.Clone(demoClientPorts[:d.nodes])
	}
	if len(d.peerPorts) == 0 {
		d.peerPorts = peerPortsFor(d.clientPorts)
	}
	var problems []error
	for _, list := range []struct {
		flag  string
		ports portList
	}{{"client-ports", d.clientPorts}, {"peer-ports", d.peerPorts}} {
		if len(list.ports) != d.nodes {
			problems = append(problems, fmt.Errorf("--%s lists %d ports, but --nodes is %d",
				list.flag, len(list.ports), d.nodes))
		}
	}
	if port := duplicate(slices.Concat(d.clientPorts, d.peerPorts)); port != 0 {
		problems = append(problems,
			fmt.Errorf("port %d is given twice in --client-ports and --peer-ports", port))
	}
	return problems
}

// peerPortsFor returns the ports after the clients' ports or, if one of these is a
// client port itself, the ports a thousand above.
func peerPortsFor(clients portList) portList {
	shifted := func(by int) portList {
		var peers portList
		for _, port := range clients {
			if port+by > notation.PortMax {
				by = -by
			}
			peers = append(peers, port+by)
		}
		return peers
	}
	if peers := shifted(1); duplicate(slices.Concat(clients, peers)) == 0 {
		return peers
	}
	return shifted(1000)
}

// duplicate returns a port that occurs twice in ports, or 0.
func duplicate(ports portList) int {
	sorted := slices.Sorted(slices.Values(ports))
	for i := 1; i < len(sorted); i++ {
		if sorted[i] == sorted[i-1] {
			return sorted[i]
		}
	}
	return 0
}

// checkNodesOfData refuses to start with another number of nodes than the data has.
func (d *demoCommand) checkNodesOfData() []error {
	found, err := filepath.Glob(filepath.Join(d.data, "n[0-9]", "node.json"))
	if err != nil || len(found) == 0 || len(found) == d.nodes {
		return nil
	}
	return []error{fmt.Errorf("--nodes is %d, but %s holds a demo of %d nodes: "+
		"start it with --nodes %d, or give another --data",
		d.nodes, d.data, len(found), len(found))}
}

// spreadSplits returns the keys that split the key space into n shards, so that text
// keys are spread over all of them. Letters and digits have the same weight, and the
// characters before them, such as the slash of /registry, together as much as four of
// them:
//
//	4 shards:  6 g q     "/registry" "42" in the 1st, "config" in the 2nd,
//	                     "key" in the 3rd, "user" in the 4th
func spreadSplits(n int) settings.KeyList {
	const heads = "0123456789abcdefghijklmnopqrstuvwxyz"
	const signs = 4
	// With many shards, these characters do not need a shard of their own.
	first := signs
	if n > (len(heads)+signs)/signs {
		first = 0
	}
	var splits settings.KeyList
	for i := 1; i < n; i++ {
		at := i*(len(heads)+first)*len(heads)/n - first*len(heads)
		key := []byte{heads[at/len(heads)]}
		if second := at % len(heads); second > 0 {
			key = append(key, heads[second])
		}
		splits = append(splits, key)
	}
	return splits
}

// portList is a list of ports.
type portList []int

// String implements pflag.Value.
func (l *portList) String() string {
	items := make([]string, len(*l))
	for i, port := range *l {
		items[i] = strconv.Itoa(port)
	}
	return strings.Join(items, ",")
}

// Type implements pflag.Value.
func (l *portList) Type() string { return "ports" }

// Set implements pflag.Value.
func (l *portList) Set(text string) error {
	list := portList{}
	for item := range strings.SplitSeq(text, ",") {
		port, err := strconv.Atoi(strings.TrimSpace(item))
		if err != nil || port < 1 || port > notation.PortMax {
			return fmt.Errorf("%q is not a port from 1 to %d", item, notation.PortMax)
		}
		list = append(list, port)
	}
	*l = list
	return nil
}
