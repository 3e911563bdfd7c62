package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/netlab"
)

const (
	clientPort = 2379
	peerPort   = 2380
	// selfNumber is the host number of this process, beyond all nodes.
	selfNumber = 200
)

// clusterConfig describes a cluster.
type clusterConfig struct {
	nodes, replicas int
	splitAt         []string
	readMode        string
	// engines are the storage engines of the nodes, in turn. If empty, all have the
	// default one.
	engines []string
	seed    uint64
	// tenants is how many there are beside the default tenant.
	tenants int
	// small is the number of nodes, from the last one, that have a small disk.
	small int
	// only has the kinds of faults to use, all if it is empty.
	only []string
	// mutant is a deliberate bug in the nodes.
	mutant mutant.Mutant
	// dir has the data and the logs.
	dir string
}

// untrusted reports whether the nodes do not rely on clocks.
func (c *clusterConfig) untrusted() bool { return c.readMode == "quorum" }

// cluster has the nodes, each on a host of its own, and this process on another.
type cluster struct {
	network *netlab.Network
	self    *netlab.Host
	nodes   []*process
	// clients use HTTP, each for one node, and everybody for all.
	clients   []*httpclient.Client
	everybody *httpclient.Client
	// root is their user.
	root user
}

// user is who signs in. Without tenants nobody does, and it is zero.
type user struct{ name, password string }

func (u user) dialHTTP(endpoints ...string) (*httpclient.Client, error) {
	return httpclient.New(httpclient.Options{
		Endpoints: endpoints, User: u.name, Password: u.password,
	})
}

// startCluster creates the network and starts the nodes. It calls ended when a node
// ends by itself.
func startCluster(c clusterConfig, ended func(*process, error)) (*cluster, error) {
	cl := &cluster{network: netlab.New(netip.MustParsePrefix("10.77.0.0/24"), c.seed)}
	if c.tenants > 0 {
		cl.root = user{"root", rand.Text()}
	}
	var err error
	if cl.self, err = cl.network.AddSelf("clients", selfNumber); err != nil {
		return nil, err
	}
	for i := range c.nodes {
		p := newProcess(&process{
			name: fmt.Sprintf("n%d", i+1), seed: c.seed<<16 + uint64(i)<<12, mutant: c.mutant,
		}, ended)
		p.dir = filepath.Join(c.dir, "data", p.name)
		if i >= c.nodes-c.small {
			if err := mountSmall(p.dir); err != nil {
				return nil, err
			}
		}
		if p.log, err = newLog(filepath.Join(c.dir, "logs"), p.name); err != nil {
			return nil, err
		}
		if p.host, err = cl.network.Add(p.name, i+1); err != nil {
			return nil, err
		}
		cl.nodes = append(cl.nodes, p)
		client, err := cl.root.dialHTTP(p.endpoint())
		if err != nil {
			return nil, err
		}
		cl.clients = append(cl.clients, client)
	}
	cl.everybody, err = cl.root.dialHTTP(cl.endpoints()...)
	if err != nil {
		return nil, err
	}
	cl.network.Run()
	for _, p := range cl.nodes {
		p.args = cl.args(p, c)
		if err := p.start(0); err != nil {
			return nil, err
		}
	}
	return cl, nil
}

// args returns the arguments of `miruvor start`.
func (cl *cluster) args(p *process, c clusterConfig) []string {
	var members, peers []string
	for _, other := range cl.nodes {
		members = append(members, other.name+"="+other.address(peerPort))
		peers = append(peers, other.address(peerPort))
	}
	args := []string{
		"start", "--name", p.name, "--data", p.dir, "--client", p.address(clientPort),
		"--peer", p.address(peerPort), "--initial-cluster", strings.Join(members, ","),
		"--initial-shards", fmt.Sprint(len(c.splitAt) + 1), "--replicas", fmt.Sprint(c.replicas),
		"--read-mode", c.readMode, "--watch-progress-notify-interval", "200ms",
		"--bcrypt-cost", "4",
	}
	if c.nodes > c.replicas { // nodes leave and join
		args = append(args, "--join", strings.Join(peers, ","))
	}
	if len(c.splitAt) > 0 {
		args = append(args, "--split-at", strings.Join(c.splitAt, ","))
	}
	if len(c.engines) > 0 {
		engine := c.engines[slices.Index(cl.nodes, p)%len(c.engines)]
		args = append(args, "--storage-engine", engine)
	}
	return args
}

func (p *process) address(port int) string { return fmt.Sprintf("%v:%d", p.host.Addr, port) }

func (p *process) endpoint() string { return p.address(clientPort) }

func (cl *cluster) endpoints() []string {
	var list []string
	for _, p := range cl.nodes {
		list = append(list, p.endpoint())
	}
	return list
}

// awaitReady polls until all nodes serve, or the time is up.
func (cl *cluster) awaitReady(ctx context.Context, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for i, p := range cl.nodes {
		for {
			why := cl.unready(ctx, i)
			if why == nil {
				break
			}
			select {
			case <-ctx.Done():
				return fmt.Errorf("%s is not ready: %w", p.name, why)
			case <-time.After(20 * time.Millisecond):
			}
		}
	}
	return nil
}

// unready returns why a node does not serve, nil if it does.
func (cl *cluster) unready(ctx context.Context, node int) error {
	st, err := cl.status(ctx, node)
	if err == nil && !st.Ready {
		err = fmt.Errorf("it waits for %s", st.Waiting)
	}
	return err
}

// status asks a node for its status, with a short timeout.
func (cl *cluster) status(ctx context.Context, node int) (kv.Status, error) {
	if !cl.nodes[node].Running() {
		return kv.Status{}, errors.New("it does not run")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return cl.clients[node].Status(ctx)
}

// close kills all nodes and deletes the network.
func (cl *cluster) close() error {
	for _, p := range cl.nodes {
		p.Kill()
		_ = p.log.Close()
	}
	for _, c := range append(cl.clients, cl.everybody) {
		c.Close()
	}
	return cl.network.Close()
}
