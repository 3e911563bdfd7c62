// Package embedtest gives a test a Miruvor server or a cluster in one line.
//
//	endpoints := embedtest.Start(t).Endpoints()
//	endpoints := embedtest.StartCluster(t, 3).Endpoints()
//
// The servers keep their data in memory and listen on free ports of loopback, so tests can run in
// parallel. They are closed when the test ends. A server that fails makes the test fail.
package embedtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/embed"
)

// startTimeout leaves room for an overloaded machine.
const startTimeout = time.Minute

// Cluster is the servers of one cluster. A test may close some of them early.
type Cluster []*embed.Server

// Endpoints returns the URLs of all servers.
func (c Cluster) Endpoints() (urls []string) {
	for _, s := range c {
		urls = append(urls, s.Endpoints()...)
	}
	return urls
}

// Start returns a server that is ready.
func Start(t testing.TB) *embed.Server {
	t.Helper()
	return StartCluster(t, 1)[0]
}

// StartCluster returns a cluster of size servers that are ready, named n1, n2 and so on.
func StartCluster(t testing.TB, size int) Cluster {
	t.Helper()
	if size < 1 {
		t.Fatalf("embedtest: a cluster of %d servers, want at least 1", size)
	}
	ctx, cancel := context.WithTimeout(t.Context(), startTimeout)
	defer cancel()
	configs, cluster := configure(t, size), make(Cluster, size)
	t.Cleanup(func() {
		if err := each(size, cluster.close); err != nil {
			t.Error(err)
		}
	})
	err := each(size, func(i int) (err error) {
		cluster[i], err = embed.Start(ctx, configs[i])
		return err
	})
	if err == nil {
		err = each(size, func(i int) error { return cluster[i].Ready(ctx) })
	}
	if err != nil {
		t.Fatalf("embedtest: %v", err)
	}
	return slices.Clone(cluster)
}

// configure binds the peer ports first, since each founder has to know all of them.
func configure(t testing.TB, size int) (configs []embed.Config) {
	t.Helper()
	members := map[string]string{}
	for i := range size {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatalf("embedtest: %v", err)
		}
		t.Cleanup(func() { _ = l.Close() }) // in case no server gets it
		name := fmt.Sprintf("n%d", i+1)
		members[name] = l.Addr().String()
		configs = append(configs,
			embed.Config{Name: name, InMemory: true, PeerListener: l, InitialCluster: members})
	}
	return configs
}

func (c Cluster) close(i int) error {
	if c[i] == nil {
		return nil
	}
	return c[i].Close()
}

// each calls f for 0 to n-1 concurrently.
func each(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
