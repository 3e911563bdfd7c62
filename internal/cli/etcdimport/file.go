package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/backup/tempfile"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
	"github.com/miruvor/miruvor/internal/node"
)

// File is an imported snapshot or backup. A node inside this process starts from
// it, in a temporary directory, and serves it like a running etcd.
type File struct {
	dir string
	// used keeps other processes from deleting the directory.
	used   io.Closer
	node   *node.Node
	server *grpcserver.Server
	// served gets the error that ended the server.
	served chan error
	Client *clientv3.Client
}

// linkBytes is the buffer size of the connection inside the process, for each
// direction.
const linkBytes = 256 << 10

// OpenFile serves the data that restore puts into the directory of a node. The caller closes
// the source.
func OpenFile(ctx context.Context, restore func(node.Config) error) (*File, error) {
	var err error
	s := &File{}
	if s.dir, s.used, err = tempfile.Dir("miruvor-import-"); err != nil {
		return nil, err
	}
	if err := s.start(ctx, restore); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *File) start(ctx context.Context, restore func(node.Config) error) error {
	const host = "127.0.0.1"
	config := node.Config{
		Name: "import", Dir: filepath.Join(s.dir, "data"), Listen: host + ":0",
		AdvertiseClient: host + ":0", Durability: node.DurabilityOS,
		Logger: slog.New(slog.DiscardHandler),
	}
	// No other process has the key for the port for nodes.
	files := certs.Files{
		Cert: filepath.Join(s.dir, "node.crt"), Key: filepath.Join(s.dir, "node.key"),
	}
	err := certs.Make(files, nil, certs.Request{
		Name: config.Name, Hosts: []string{host}, Lifetime: 365 * 24 * time.Hour,
	})
	if err != nil {
		return err
	}
	files.Authority = files.Cert
	source, err := certs.NewSource(files, "peer", config.Logger)
	if err != nil {
		return err
	}
	config.Cluster.TLS = &certs.Peers{Source: source}
	if err := restore(config); err != nil {
		return err
	}
	if s.node, err = node.Start(config); err != nil {
		return err
	}
	for {
		switch status, err := s.node.Status(ctx); {
		case err != nil:
			return err
		case status.Ready:
			return s.serve()
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-s.node.Failed():
			return err
		}
	}
}

// serve starts the server and its client, whose connection stays inside the process.
func (s *File) serve() error {
	api := etcdapi.New(etcdapi.Options{Store: s.node, Maintainer: s.node, Nodes: s.node})
	s.server = api.NewServer(etcdapi.ServerOptions{})
	s.served = make(chan error, 1)
	listener := bufconn.Listen(linkBytes)
	go func() { s.served <- s.server.Serve(listener) }()
	var err error
	s.Client, err = clientv3.New(clientv3.Config{
		Endpoints: []string{"http://snapshot"}, Logger: zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
				return listener.DialContext(ctx)
			}),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		},
	})
	return err
}

// Close stops the node and deletes its directory.
func (s *File) Close() error {
	var err error
	if s.Client != nil {
		err = s.Client.Close()
	}
	if s.server != nil {
		s.server.Stop()
		<-s.served // it was stopped, so its error does not matter
	}
	if s.node != nil {
		err = errors.Join(err, s.node.Stop(context.Background()))
	}
	if removed := os.RemoveAll(s.dir); removed != nil {
		err = errors.Join(err, fmt.Errorf("delete it by hand: %w", removed))
	}
	_ = s.used.Close() // it was only locked
	return err
}
