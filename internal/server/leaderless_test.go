package server

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// TestCutOffNodeServesWhatItHas: it sends past events, but decides no compare. The watch goes on
// when the node is back.
func TestCutOffNodeServesWhatItHas(t *testing.T) {
	suite.SkipIfQuick(t)
	for _, shards := range []int{1, 3} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testCutOff(t, shards) })
		})
	}
}

func testCutOff(t *testing.T, shards int) {
	d := startDistant(t, "quorum", shards)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	key := []byte("key")
	put := func() int64 {
		resp, err := pb.NewKVClient(d.conns[0]).Put(ctx, &pb.PutRequest{Key: key})
		if err != nil {
			t.Fatal(err)
		}
		return resp.Header.Revision
	}
	before := put()
	virtual.Wait(time.Second)
	d.link.IsCut.Store(true)
	virtual.Wait(5 * time.Second)

	// A stale answer would tell a client that it still holds a lock.
	txn, err := pb.NewKVClient(d.conns[2]).Txn(ctx, &pb.TxnRequest{
		Compare: []*pb.Compare{{Key: key, Result: pb.Compare_GREATER}},
	})
	if err == nil {
		t.Errorf("a compare is decided without a leader: %v", txn)
	}
	stream, err := pb.NewWatchClient(d.conns[2]).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	_ = stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: key, StartRevision: 1},
	}}) // Recv has the error
	if resp, err := stream.Recv(); !resp.GetCreated() {
		t.Fatalf("got %v, %v", resp, err)
	}
	wantEvent := func(revision int64) {
		resp, err := stream.Recv()
		if len(resp.GetEvents()) != 1 || resp.Events[0].Kv.ModRevision != revision {
			t.Fatalf("got %v, %v; want the event of revision %d", resp, err, revision)
		}
	}
	wantEvent(before)
	d.link.IsCut.Store(false)
	virtual.Wait(5 * time.Second)
	wantEvent(put())
}
