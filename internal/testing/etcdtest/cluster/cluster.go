// Package cluster runs a Miruvor cluster in the test's process, serving etcd's API.
//
// It owns the nodes, the server of the last node and a connection to it. Its caller
// closes it.
package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// answerBytesMax is the largest response that a connection accepts; etcd has no limit.
const answerBytesMax = 64 << 20

// requestTimeout is long enough for a busy machine: no script expects a timeout.
const requestTimeout = time.Minute

// Cluster is a Miruvor cluster in this process, in memory, on ports of the loopback
// interface. Close it.
type Cluster struct {
	// Conn connects to the last node, which leads few shards or none.
	Conn *grpc.ClientConn

	addr   string
	nodes  []*node.Node
	policy auth.Policy
	users  *auth.Keeper
	server *grpcserver.Server
	served chan error
}

// Start starts size nodes, with the key space split at splits, and waits until they
// serve.
func Start(
	ctx context.Context, size int, splits [][]byte, policy auth.Policy,
) (*Cluster, error) {
	c := &Cluster{policy: policy}
	if err := c.start(ctx, size, splits); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) start(ctx context.Context, size int, splits [][]byte) error {
	shape := node.Cluster{Shards: len(splits) + 1, SplitAt: splits}
	for i := range size {
		addr, err := processes.FreeAddress()
		if err != nil {
			return err
		}
		name := fmt.Sprintf("n%d", i+1)
		shape.Members = append(shape.Members, node.Member{Name: name, Peer: addr})
	}
	for _, m := range shape.Members {
		n, err := node.Start(node.Config{
			Name: m.Name, Listen: m.Peer, AdvertiseClient: "127.0.0.1:2379",
			Cluster: shape, Durability: node.DurabilityMemory, Version: "test",
			RequestTimeout: requestTimeout,
		})
		if err != nil {
			return fmt.Errorf("start %s: %w", m.Name, err)
		}
		c.nodes = append(c.nodes, n)
	}
	for _, n := range c.nodes {
		if err := awaitReady(ctx, n); err != nil {
			return err
		}
	}
	return c.serve(c.nodes[size-1])
}

// serve starts the server of n and connects to it.
func (c *Cluster) serve(n *node.Node) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	c.users = auth.NewKeeper(n, slog.New(slog.DiscardHandler), c.policy)
	guard := auth.NewGuard(n, c.users)
	api := etcdapi.New(etcdapi.Options{
		Store: guard, Maintainer: guard, Nodes: guard, Users: c.users,
		RequestTimeout: requestTimeout,
	})
	c.server = api.NewServer(etcdapi.ServerOptions{})
	c.served = make(chan error, 1)
	go func() { c.served <- c.server.Serve(listener) }()
	c.addr = listener.Addr().String()
	c.Conn, err = Connect(c.addr)
	return err
}

// Connect returns a connection without TLS that accepts long responses.
func Connect(addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+addr, append(options,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(answerBytesMax)))...)
}

// Close stops the cluster.
func (c *Cluster) Close() error {
	var errs []error
	if c.Conn != nil {
		errs = append(errs, c.Conn.Close())
	}
	if c.server != nil {
		c.server.Stop()
		errs = append(errs, <-c.served)
	}
	if c.users != nil {
		c.users.Close()
	}
	for _, n := range c.nodes {
		errs = append(errs, n.Stop(context.Background()))
	}
	return errors.Join(errs...)
}

// awaitReady polls until n serves.
func awaitReady(ctx context.Context, n *node.Node) error {
	const interval = 5 * time.Millisecond
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		switch status, err := n.Status(ctx); {
		case err != nil:
			return err
		case status.Ready:
			return nil
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
