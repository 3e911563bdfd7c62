package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
)

// server is a running cluster and the client that loads it.
type server struct {
	*cluster.Cluster
	title  string
	client client
	// command is the path of its command line.
	command string
}

func (s *server) isEtcd() bool {
	_, is := s.System.(cluster.Etcd)
	return is
}

// client is a load.Client, or a script in tests.
type client interface {
	Fill(context.Context) error
	Run(context.Context, *load.Workload, time.Duration) (*load.Result, error)
	Close() error
}

// startServer builds what is to be built, starts a system's nodes, and fills it with the keys.
func startServer(ctx context.Context, o subject, s *load.Shape) (*server, error) {
	system, err := o.system(o.name)
	if err != nil {
		return nil, err
	}
	apart, err := o.apart()
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(o.dir, "clusters", o.title)
	c, err := cluster.StartApart(system, dir, o.nodes, apart)
	if err != nil {
		return nil, err
	}
	server := &server{Cluster: c, title: o.title}
	if server.command, err = o.commandOf(system); err != nil {
		return server, err
	}
	var users []load.User
	if v, ok := system.(cluster.Miruvor); ok && o.tenants {
		if users, err = createTenants(ctx, v.Binary, c.Endpoints[0], o.shards); err != nil {
			return server, err
		}
	}
	connected, err := o.connect(c.Endpoints, s, users)
	if err != nil {
		return server, err
	}
	server.client = connected
	for range o.shape.versions {
		if err := server.fill(ctx); err != nil {
			return server, fmt.Errorf("%s: %w", o.title, err)
		}
	}
	if v, ok := system.(cluster.Miruvor); ok && o.split {
		err := administer(ctx, v.Binary, c.Endpoints[0],
			"shard", "split", load.CounterKey, "--wait")
		if err != nil {
			return server, err
		}
	}
	return server, c.AwaitIdle(ctx, 0)
}

// administer runs a command of miruvor, whose name has two words.
func administer(ctx context.Context, binary, endpoint string, args ...string) error {
	args = append(args, "--endpoints", endpoint)
	if said, err := exec.CommandContext(ctx, binary, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", args[0], args[1], err, said)
	}
	return nil
}

func (o *options) connect(
	endpoints []string, s *load.Shape, users []load.User,
) (*load.Client, error) {
	return load.NewClient(o.urls(endpoints), o.shape.perEndpoint, s, users...)
}

// urls returns what a client dials.
func (o *options) urls(endpoints []string) []string {
	urls := slices.Clone(endpoints)
	if o.withTLS {
		for i := range urls {
			urls[i] = "https://" + urls[i]
		}
	}
	return urls
}

// system finds the binary of a system, or builds it.
func (o *options) system(name string) (cluster.System, error) {
	build, binary := cluster.BuildMiruvor, cmp.Or(o.binaries[name], o.binaries["miruvor"])
	switch name {
	case "etcd":
		build, binary = cluster.BuildEtcd, o.binaries[name]
	case "rocksdb":
		build = cluster.BuildRocksDB
	}
	if slices.Contains(o.commits, name) {
		binary = ""
		build = func(dir string) (string, error) { return cluster.BuildCommit(dir, name) }
	}
	if binary == "" {
		var err error
		if binary, err = build(o.dir); err != nil {
			return nil, err
		}
	}
	etcd := cluster.Etcd{Binary: binary, Flags: o.flagsOf(name), TLS: o.certificates}
	switch name {
	case "etcd":
		return etcd, nil
	case dropIn:
		return cluster.DropIn{Etcd: etcd}, nil
	}
	var points []string
	if !o.tenants {
		points = load.SplitPoints(o.shards)
	}
	return cluster.Miruvor{
		Title:   name,
		Binary:  binary,
		SplitAt: append(points, load.PointsBeyond(o.idleShards)...),
		Flags:   o.flagsOf(name),
		TLS:     o.certificates,
	}, nil
}

// makeCertificates makes those of all systems, and returns the client's settings: nil without TLS.
func (o *options) makeCertificates() (*tls.Config, error) {
	if !o.withTLS {
		return nil, nil
	}
	if o.binaries["miruvor"] == "" {
		var err error
		if o.binaries["miruvor"], err = cluster.BuildMiruvor(o.dir); err != nil {
			return nil, err
		}
	}
	dir, err := os.MkdirTemp(o.dir, "tls-")
	if err != nil {
		return nil, err
	}
	if o.certificates, err = cluster.MakeTLS(o.binaries["miruvor"], dir, o.mutualTLS); err != nil {
		return nil, err
	}
	return o.certificates.Client()
}

// flagsOf are a server's beside addresses, data and shards.
func (o *options) flagsOf(system string) []string {
	var flags []string
	pprof := "--enable-pprof"
	if !takesEtcdFlags(system) {
		flags, pprof = slices.Concat(variants[system], o.flags), "--pprof"
	}
	if o.profiles != "" {
		flags = append(flags, pprof)
	}
	return flags
}
