package etcdapi_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestEtcdMetrics: calls and streams are counted in metrics with etcd's names.
func TestEtcdMetrics(t *testing.T) {
	store, registry := kvfake.New(), prometheus.NewPedanticRegistry()
	conn := serve(t, etcdapi.Options{Store: store, Maintainer: store, Registry: registry})
	client := pb.NewKVClient(conn)
	for range 2 {
		if _, err := client.Put(t.Context(), &pb.PutRequest{Key: []byte("a")}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := client.Put(t.Context(), &pb.PutRequest{}); err == nil {
		t.Fatal("a put without a key is accepted")
	}
	stream, err := pb.NewWatchClient(conn).Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	create(t, stream, &pb.WatchCreateRequest{Key: []byte("a")})
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.Metric {
			labels := []string{f.GetName()}
			for _, l := range m.Label {
				labels = append(labels, l.GetValue())
			}
			name := strings.Join(labels, " ")
			got[name] = m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
	}
	for name, want := range map[string]float64{
		"grpc_server_started_total Put etcdserverpb.KV unary":                       3,
		"grpc_server_handled_total OK Put etcdserverpb.KV unary":                    2,
		"grpc_server_handled_total InvalidArgument Put etcdserverpb.KV unary":       1,
		"grpc_server_handling_seconds Put etcdserverpb.KV unary":                    3,
		"grpc_server_handled_total OK Range etcdserverpb.KV unary":                  0,
		"grpc_server_started_total Watch etcdserverpb.Watch bidi_stream":            1,
		"grpc_server_handled_total OK Watch etcdserverpb.Watch bidi_stream":         0,
		"grpc_server_started_total Snapshot etcdserverpb.Maintenance server_stream": 0,
		"etcd_server_request_duration_seconds true Put":                             2,
		"etcd_server_request_duration_seconds false Put":                            1,
		"etcd_mvcc_hash_duration_seconds":                                           0,
		"etcd_server_client_requests_total unary":                                   3,
		"grpc_server_msg_sent_total Put etcdserverpb.KV unary":                      2,
		"grpc_server_msg_sent_total Watch etcdserverpb.Watch bidi_stream":           1,
		"grpc_server_msg_received_total Watch etcdserverpb.Watch bidi_stream":       1,
		// Two puts with a key of a byte, an empty one, and a request for a watch.
		"etcd_network_client_grpc_received_bytes_total": 3 + 3 + 0 + 5,
	} {
		if value, ok := got[name]; !ok || value != want {
			t.Errorf("%s is %v (%v), want %v", name, value, ok, want)
		}
	}
	if t.Failed() {
		t.Log(slices.Sorted(maps.Keys(got)))
	}
}
