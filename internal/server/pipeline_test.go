package server

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// checkPipelined sends requests without waiting for answers, in a burst and then in a steady flow.
// Each has to take the round trips of a lone one.
func checkPipelined[Req, Resp any](
	t *testing.T, stream grpc.BidiStreamingClient[Req, Resp], count, want int,
	request func(i int) *Req,
) {
	t.Helper()
	for _, span := range []time.Duration{roundTrip / 50, 4 * roundTrip} {
		sent := make(chan time.Time, count)
		go func() {
			defer close(sent)
			for i := range count {
				sent <- time.Now()
				_ = stream.Send(request(i)) // Recv has the error
				virtual.Wait(span / time.Duration(count))
			}
		}()
		var slowest time.Duration
		for began := range sent {
			if _, err := stream.Recv(); err != nil {
				t.Fatal(err)
			}
			slowest = max(slowest, time.Since(began))
		}
		if tripsIn(slowest) > want {
			t.Errorf("%d requests in %v: one took %v, want %d round trips", count, span, slowest,
				want)
		}
	}
}

func TestKeepAlivesArePipelined(t *testing.T) {
	suite.SkipIfQuick(t)
	synctest.Test(t, func(t *testing.T) {
		for i, conn := range startDistant(t, "quorum", 1).conns[:2] {
			client := pb.NewLeaseClient(conn)
			lease, grantErr := client.LeaseGrant(t.Context(), &pb.LeaseGrantRequest{TTL: 60})
			stream, err := client.LeaseKeepAlive(t.Context())
			if err := errors.Join(grantErr, err); err != nil {
				t.Fatal(err)
			}
			checkPipelined(t, stream, 500, 1+i, func(i int) *pb.LeaseKeepAliveRequest {
				return &pb.LeaseKeepAliveRequest{ID: lease.ID + int64(i%2)} // half are unknown
			})
			virtual.Wait(2 * time.Minute) // connections that are active in one minute take turns
		}
	})
}

func TestProgressRequestsArePipelined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for i, conn := range startDistant(t, "quorum", 1).conns[:2] {
			stream, err := pb.NewWatchClient(conn).Watch(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			sendErr := stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
				CreateRequest: &pb.WatchCreateRequest{Key: []byte("key")},
			}})
			if _, err := stream.Recv(); err != nil {
				t.Fatal(errors.Join(sendErr, err))
			}
			checkPipelined(t, stream, 100, 1+i, func(int) *pb.WatchRequest {
				return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{
					ProgressRequest: &pb.WatchProgressRequest{},
				}}
			})
		}
	})
}
