// Package embedded tests package embed from another module, with etcd's client.
package embedded

import (
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/embed/embedtest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func connect(t *testing.T, endpoints []string) *clientv3.Client {
	t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints})
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestWatchAndLease(t *testing.T) {
	t.Parallel()
	server := embedtest.Start(t)
	client := connect(t, server.Endpoints())
	lease, err := client.Grant(t.Context(), 600)
	must(t, err)
	put, err := client.Put(t.Context(), "k", "v", clientv3.WithLease(lease.ID))
	must(t, err)
	watch := client.Watch(t.Context(), "k", clientv3.WithRev(put.Header.Revision+1))
	_, err = client.Revoke(t.Context(), lease.ID)
	must(t, err)
	if got := (<-watch).Events; len(got) != 1 || got[0].Type != clientv3.EventTypeDelete {
		t.Errorf("the events are %v", got)
	}
	must(t, server.Close()) // with the watch open
}

func TestClusterOutlivesAServer(t *testing.T) {
	t.Parallel()
	cluster := embedtest.StartCluster(t, 3)
	_, err := connect(t, cluster[0].Endpoints()).Put(t.Context(), "k", "v")
	must(t, err)
	must(t, cluster[0].Close())
	got, err := connect(t, cluster.Endpoints()).Get(t.Context(), "k")
	must(t, err)
	if got.Count != 1 {
		t.Errorf("got %v", got.Kvs)
	}
}
