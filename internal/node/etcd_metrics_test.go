package node

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// gatherEtcds collects a node's metrics with etcd's names.
func gatherEtcds(t *testing.T, n *Node) map[string]*dto.MetricFamily {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(n.EtcdMetrics())
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]*dto.MetricFamily{}
	for _, f := range families {
		found[f.GetName()] = f
	}
	return found
}

// TestEtcdMetrics checks the metrics of a healthy cluster, and of a node without the
// others.
func TestEtcdMetrics(t *testing.T) { virtual.Test(t, testEtcdMetrics) }

func testEtcdMetrics(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilitySync)
	for i := range 3 {
		c.awaitReady(i)
	}
	rev := c.put(0, "a", "1")
	leaders, answers := 0.0, uint64(0)
	for i := range 3 {
		found := gatherEtcds(t, c.nodes[i])
		leaders += sum(found["etcd_server_is_leader"])
		for name, want := range map[string]float64{
			"etcd_server_has_leader": 1, "etcd_server_proposals_failed_total": 0,
			"etcd_network_active_peers": 2, "etcd_network_known_peers": 3,
		} {
			if got := sum(found[name]); got != want {
				t.Errorf("node %d: %s is %v, want %v", i, name, got, want)
			}
		}
		if sum(found["etcd_server_leader_changes_seen_total"]) == 0 {
			t.Errorf("node %d has seen no leader", i)
		}
		size := found["etcd_mvcc_db_total_size_in_bytes"]
		room := found["etcd_server_quota_backend_bytes"]
		if sum(size) >= sum(room) {
			t.Errorf("node %d: the data is as large as it may become", i)
		}
		for _, m := range found["etcd_network_peer_round_trip_time_seconds"].GetMetric() {
			answers += m.Histogram.GetSampleCount()
		}
		commits := found["etcd_disk_backend_commit_duration_seconds"].Metric[0]
		if commits.Histogram.GetSampleCount() == 0 {
			t.Errorf("node %d has committed nothing", i)
		}
	}
	if leaders != 1 || answers == 0 {
		t.Errorf("%v nodes lead, and %d heartbeats were answered", leaders, answers)
	}
	// A follower applies the put after the leader has answered it.
	c.await("shows the revision of the put", func() error {
		shown := gatherEtcds(t, c.nodes[0])["etcd_debugging_mvcc_current_revision"]
		if got := sum(shown); got != float64(rev) {
			return fmt.Errorf("the revision is %v, want %v", got, rev)
		}
		return nil
	})
	c.stop(1)
	c.stop(2)
	c.await("has no leader, and fails to send", func() error {
		found := gatherEtcds(t, c.nodes[0])
		leaders := sum(found["etcd_server_has_leader"])
		failures := sum(found["etcd_network_peer_sent_failures_total"])
		if leaders != 0 || failures == 0 {
			return fmt.Errorf("%v leaders, %v failures", leaders, failures)
		}
		return nil
	})
	if err := c.tryPut(0, "b"); err == nil {
		t.Error("a node alone accepts a write")
	}
	if got := sum(gatherEtcds(t, c.nodes[0])["etcd_server_proposals_failed_total"]); got != 1 {
		t.Errorf("%v writes have failed, want 1", got)
	}
}

// As in etcd, every replica counts a write, whichever node took the request.
func TestEtcdMetricsCountKeys(t *testing.T) { virtual.Test(t, testEtcdMetricsCountKeys) }

func testEtcdMetricsCountKeys(t *testing.T) {
	c := newTestCluster(t, 3, 2, DurabilitySync)
	for i := range 3 {
		c.awaitReady(i)
	}
	for _, key := range []string{"a", "a", "b", "c", "\xf0"} {
		c.put(0, key, "12")
	}
	two := kv.DeleteRequest{Range: kv.Range{Start: []byte("b"), End: []byte("d")}}
	if _, err := kv.Delete(t.Context(), c.nodes[1], two); err != nil {
		t.Fatal(err)
	}
	c.await("has counted the writes", func() error {
		found := gatherEtcds(t, c.nodes[2])
		for name, want := range map[string]float64{
			"etcd_mvcc_put_total": 5, "etcd_debugging_mvcc_total_put_size_in_bytes": 15,
			"etcd_mvcc_delete_total": 2, "etcd_debugging_mvcc_keys_total": 2,
		} {
			if got := sum(found[name]); got != want {
				return fmt.Errorf("%s is %v, want %v", name, got, want)
			}
		}
		return nil
	})
}

// TestRoom: the quota counts, or the disk if that has less room.
func TestRoom(t *testing.T) {
	for want, m := range map[int64]measurement{
		0:   {usedBytes: 5},
		100: {usedBytes: 5, quotaBytes: 100, freeBytes: 500, reserveBytes: 20},
		85:  {usedBytes: 5, quotaBytes: 100, freeBytes: 100, reserveBytes: 20},
		90:  {usedBytes: 10, freeBytes: 100, reserveBytes: 20},
		10:  {usedBytes: 10, freeBytes: 5, reserveBytes: 20, totalBytes: 200}, // full
	} {
		if got := m.room(); got != want {
			t.Errorf("%+v has room for %d, want %d", m, got, want)
		}
	}
}
