package load

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/bench/etcdstore"
)

// TestWorkloadsOnEtcd: etcd's answers to all workloads pass the checks.
func TestWorkloadsOnEtcd(t *testing.T) {
	server, err := etcdstore.StartServer(t.Context(), t.TempDir(), false, "")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	shape := testShape()
	client, err := NewClient(server.Client().Endpoints(), 3, shape)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Fill(t.Context()); err != nil {
		t.Fatal(err)
	}
	all, err := server.Client().Get(t.Context(), "", clientv3.WithPrefix())
	if err != nil || len(all.Kvs) != len(shape.Keys) ||
		slices.ContainsFunc(all.Kvs, func(kv *mvccpb.KeyValue) bool { return kv.Version != 1 }) {
		t.Fatalf("Fill has not put each key once: %v", err)
	}
	for _, w := range append(queries(shape), Workloads(shape)...) { // some of the latter compact
		w.Rate = 1000 // so that calls are due, however slow the machine is
		result, err := client.Run(t.Context(), &w, 50*time.Millisecond)
		if err != nil || result.Latency.Quantile(0.5) <= 0 {
			t.Errorf("%s has measured nothing: %v", w.Name, err)
		}
	}
}

// emptyServer answers gets with nothing.
type emptyServer struct{ pb.UnimplementedKVServer }

func (emptyServer) Range(context.Context, *pb.RangeRequest) (*pb.RangeResponse, error) {
	return &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: 1}}, nil
}

// TestWrongAnswersEndRuns: a fast server that answers wrong has no figures.
func TestWrongAnswersEndRuns(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterKVServer(server, emptyServer{})
	var running sync.WaitGroup
	running.Go(func() { _ = server.Serve(listener) })
	defer running.Wait()
	defer server.Stop()
	client, err := NewClient([]string{listener.Addr().String()}, 1, testShape())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for want, w := range map[string]*Workload{
		"0 keys": {Clients: 4, next: nextGet}, "not implemented": {Clients: 4, next: nextPut},
	} {
		_, err := client.Run(t.Context(), w, time.Minute)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	client.shape.CountsFailures = true
	w := &Workload{Clients: 4, Rate: 1000, next: nextPut}
	r, err := client.Run(t.Context(), w, 50*time.Millisecond)
	if err != nil || r.Failures.Load() == 0 || r.Latency.Count() != 0 {
		t.Errorf("failed calls are not counted as such: %v", err)
	}
	w.next = nextGet
	if _, err := client.Run(t.Context(), w, time.Minute); err == nil {
		t.Error("a wrong answer counts as a failed call")
	}
}
