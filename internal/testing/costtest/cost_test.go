//go:build !race

// Package costtest bounds the allocations and messages of requests, through three whole servers.
// It holds tests only.
//
// The servers run in virtual time, so no heartbeat is counted, however slow the machine is. That
// needs a process without other servers, whose pools they would share. The race detector is left
// out, because it makes pools drop what they are given.
//
// To see where allocations come from:
//
//	go test ./internal/testing/costtest -memprofile mem.out -memprofilerate 1
package costtest

import (
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// cost is what one request takes, in the servers and the client together.
type cost struct{ allocations, bytes, messages float64 }

// One client calls a follower and waits for each answer, so no batch shares the cost. The bounds
// for memory are a few percent above what was measured. Raise one only for a reason.
func TestCostOfRequests(t *testing.T) {
	// One processor and no collection: pools keep all that they get.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		conn := c.dialFollower()
		ctx, client := t.Context(), pb.NewKVClient(conn)
		key, value := []byte("/pods/a"), make([]byte, 256)
		put := func() { must(client.Put(ctx, &pb.PutRequest{Key: key, Value: value})) }
		get := func() { must(client.Range(ctx, &pb.RangeRequest{Key: key})) }
		c.wantCost("a put", cost{443, 29_200, 8}, put)
		// Four of the messages are the quorum's round: by default no leader trusts its clock.
		c.wantCost("a get", cost{228, 17_400, 6}, get)

		events := must(pb.NewWatchClient(conn).Watch(ctx))
		c.check(events.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
			CreateRequest: &pb.WatchCreateRequest{Key: key},
		}}))
		must(events.Recv())
		c.wantCost("a put and its event", cost{476, 33_900, 8}, func() {
			put()
			must(events.Recv())
		})
	})
}

func (c *cluster) wantCost(what string, most cost, request func()) {
	c.t.Helper()
	c.measure(request) // fills caches and pools
	got := c.measure(request)
	c.t.Logf("%s takes %+v", what, got)
	if got.allocations > most.allocations || got.bytes > most.bytes ||
		got.messages > most.messages {
		c.t.Errorf("%s may take %+v", what, most)
	}
}

func (c *cluster) measure(request func()) cost {
	const requests = 200
	var before, after runtime.MemStats
	sent := c.messages()
	runtime.ReadMemStats(&before)
	for range requests {
		request()
		synctest.Wait()
	}
	runtime.ReadMemStats(&after)
	return cost{
		allocations: float64(after.Mallocs-before.Mallocs) / requests,
		bytes:       float64(after.TotalAlloc-before.TotalAlloc) / requests,
		messages:    (c.messages() - sent) / requests,
	}
}
