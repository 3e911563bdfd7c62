package config

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// resolveAsEtcd sets the addresses and the node of out by etcd's rules. Above all, the flags that
// begin with initial- count only at the first start.
func (r *resolver) resolveAsEtcd(out *Resolved) {
	desc, founders, err := datadir.ReadFounders(r.Dir)
	r.add(err)
	r.strict = datadir.IsStrict(r.Dir)
	memberURLs := r.readMembers()
	given, takesOver := r.InitialCluster, datadir.HoldsEtcd(r.Dir)
	switch {
	case takesOver: // etcd's data has the members
		r.AdvertisePeer = cmp.Or(r.AdvertisePeer, r.listedPeer())
		r.InitialCluster, founders = nil, nil
	case desc != nil:
		r.recall(desc, founders)
	case r.ReplicateEverywhere:
		r.Replicas = max(r.Replicas, len(given)) // so that any quorum can found the shards
	}
	knowsMembers := founders != nil || desc != nil && (desc.Node != 0 || len(desc.Founders()) == 1)
	out.MustDiscover = r.Discovers && len(given) == 0 && !knowsMembers && !takesOver
	listed := r.listedPeer()
	if founders != nil {
		listed = founders.Peer
	}
	plain := r.resolvePeerURLs(out, listed, memberURLs)
	if r.isKnownBySRV(listed) {
		r.AdvertisePeer = listed
	}
	moreClients := r.resolveClientURLs(out)
	out.Node, out.Sites = r.node(), r.sites()
	out.Node.MoreClients = moreClients
	if r.DialFromPeer {
		out.Node.Source = netaddr.Source(r.AdvertisePeer)
	}
	out.Node.Cluster = r.cluster(listed != "")
	cluster := &out.Node.Cluster
	cluster.Plain, cluster.Recorded, cluster.Hints = plain, founders != nil, given
}

// isKnownBySRV reports whether listed is a founder's SRV record. The other founders know neither
// its name nor what its flags advertise, so it has to use that address.
func (r *resolver) isKnownBySRV(listed string) bool {
	isRecord := func(m node.Member) bool { return m.Name == m.Peer }
	return r.Discovers && r.InitialClusterState == "new" && listed == r.listedPeer() &&
		slices.ContainsFunc(r.InitialCluster, isRecord)
}

// readMembers sets InitialCluster from MemberURLs, and returns all URLs in it.
func (r *resolver) readMembers() (all []netaddr.URL) {
	if r.MemberURLs == "" {
		return nil
	}
	urls, peers := map[string][]netaddr.URL{}, map[string]string{}
	for item := range strings.SplitSeq(r.MemberURLs, ",") {
		name, text, _ := strings.Cut(strings.TrimSpace(item), "=")
		if name == "" && (text == "" || r.InitialClusterState == "existing") {
			continue // a member has no name before its first start
		}
		u, err := netaddr.Parse(text)
		r.refuseIf(err != nil, "--initial-cluster has %q, it must be name=http://host:port", item)
		all, urls[name] = append(all, u), append(urls[name], u)
		peers[name] = netaddr.Peer(urls[name])
	}
	r.InitialCluster = membersOf(peers)
	return all
}

func membersOf(peers map[string]string) (members []node.Member) {
	for _, name := range slices.Sorted(maps.Keys(peers)) {
		members = append(members, node.Member{Name: name, Peer: peers[name]})
	}
	return members
}

// recall replaces settings by those of the first start. founders is nil if the node has not
// entered its cluster yet, or has never run as etcd with this release.
func (r *resolver) recall(desc *datadir.Description, founders *datadir.Founders) {
	if r.Name == node.DefaultName {
		r.Name = desc.Name
	}
	if r.ReplicateEverywhere {
		r.Replicas = cmp.Or(desc.Replicas(), r.Replicas)
	}
	given := r.InitialCluster
	switch isAlone := desc.Node == 0 && len(desc.Founders()) == 1; {
	case founders != nil:
		r.InitialCluster = membersOf(founders.Members)
	case isAlone && (len(given) != 1 || r.listedPeer() == ""):
		r.InitialCluster = nil
	case !isAlone:
		return
	}
	r.InitialClusterState = "new"
	r.unwiseIf(desc.Node == 0 && len(given) > 0 && !slices.Equal(given, r.InitialCluster),
		"--initial-cluster counts only at the first start: the members are those of %s", r.Dir)
}
