package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/bench/cluster"
)

const members = 3

// host runs the stores of one system.
type host struct {
	options
	// add creates a store, and returns how to reach it.
	add      func(ctx context.Context, name string) (clientv3.Config, error)
	clusters []*cluster.Cluster
	// clients has one for each store, the active ones first.
	clients []*clientv3.Client
	events  atomic.Int64
}

func (h *host) open(ctx context.Context, system string) (err error) {
	switch system {
	case "etcd":
		if h.add = h.addEtcd; h.etcd == "" {
			h.etcd, err = cluster.BuildEtcd(h.dir)
		}
		return err
	case "miruvor":
		return h.startMiruvor(ctx)
	}
	return errors.New("--systems has miruvor and etcd")
}

// start starts a cluster, and waits until it answers.
func (h *host) start(ctx context.Context, s cluster.System, name string) (clientv3.Config, error) {
	c, err := cluster.Start(s, filepath.Join(h.dir, name), members)
	if err != nil {
		return clientv3.Config{}, err
	}
	h.clusters = append(h.clusters, c)
	config := clientv3.Config{Endpoints: c.Endpoints}
	client, err := clientv3.New(config)
	if err != nil {
		return config, err
	}
	_, err = client.Get(ctx, "health")
	return config, errors.Join(err, client.Close())
}

func (h *host) addEtcd(ctx context.Context, name string) (clientv3.Config, error) {
	return h.start(ctx, cluster.Etcd{Binary: h.etcd}, name)
}

// startMiruvor starts the cluster for all tenants. Hashes of passwords are cheap there, since API
// servers sign in by certificate.
func (h *host) startMiruvor(ctx context.Context) (err error) {
	if h.miruvor == "" {
		if h.miruvor, err = cluster.BuildMiruvor(h.dir); err != nil {
			return err
		}
	}
	system := cluster.Miruvor{Binary: h.miruvor, Flags: []string{"--bcrypt-cost=4"}}
	config, err := h.start(ctx, system, "host")
	if err != nil {
		return err
	}
	password := rand.Text()
	run := func(ctx context.Context, args ...string) ([]byte, error) {
		cmd := exec.CommandContext(ctx, h.miruvor, args...)
		cmd.Env = append(cmd.Environ(), "MIRUVOR_USER=root:"+password,
			"MIRUVOR_ENDPOINTS="+strings.Join(config.Endpoints, ","))
		cmd.Stderr = os.Stderr
		return cmd.Output()
	}
	h.add = func(ctx context.Context, name string) (clientv3.Config, error) {
		var made struct{ User, Password string }
		out, err := run(ctx, "tenant", "create", name, "--output=json")
		if err == nil {
			err = json.Unmarshal(out, &made)
		}
		config.Username, config.Password = made.User, made.Password
		return config, err
	}
	if _, err = run(ctx, "user", "add", "root:"+password, "--role=root"); err == nil {
		_, err = run(ctx, "auth", "enable")
	}
	return err
}

func (h *host) close() (err error) {
	for _, client := range h.clients {
		err = errors.Join(err, client.Close())
	}
	for _, c := range h.clusters {
		err = errors.Join(err, c.Stop())
	}
	return err
}
