package etcdapi_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
)

const omittedBytes = 800_000

// watchOmitted watches revision 5, which deletes the keys a to c, whose values the store omits.
func watchOmitted(t *testing.T, omitting kvtest.Omitting, fragment bool) pb.Watch_WatchClient {
	t.Helper()
	ctx, store := t.Context(), kvfake.New()
	for _, op := range []kv.Op{
		{Put: &kv.PutRequest{Key: []byte("a"), Value: bytes.Repeat([]byte("a"), omittedBytes)}},
		{Put: &kv.PutRequest{Key: []byte("b"), Value: bytes.Repeat([]byte("b"), omittedBytes)}},
		{Put: &kv.PutRequest{Key: []byte("c"), Value: bytes.Repeat([]byte("c"), omittedBytes)}},
		{Delete: &kv.DeleteRequest{}},
	} {
		if _, err := store.Txn(ctx, kv.TxnRequest{Success: []kv.Op{op}}); err != nil {
			t.Fatal(err)
		}
	}
	omitting.Store = store
	stream, err := pb.NewWatchClient(serve(t, etcdapi.Options{
		Store: omitting, Maintainer: store,
	})).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	create(t, stream, &pb.WatchCreateRequest{
		Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: 5, PrevKv: true, Fragment: fragment,
	})
	return stream
}

func TestOmittedValuesAreSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, stream := range []pb.Watch_WatchClient{
			watchOmitted(t, kvtest.Omitting{}, false),
			watchOmitted(t, kvtest.Omitting{}, true),
		} {
			var keys strings.Builder
			for more := true; more; {
				resp, err := stream.Recv()
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range resp.Events {
					if bytes.Equal(e.PrevKv.Value, bytes.Repeat(e.Kv.Key, omittedBytes)) {
						keys.WriteString(string(e.Kv.Key))
					}
				}
				more = resp.Fragment
			}
			if keys.String() != "abc" {
				t.Errorf("the values of %q have arrived", keys.String())
			}
		}
	})
}

func TestLostValueMakesTheClientResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := watchOmitted(t, kvtest.Omitting{Lost: "c"}, false).Recv()
		if status.Code(err) != codes.Unavailable {
			t.Errorf("the stream ends with %v", err)
		}
	})
}

func TestTooLongMessageMakesTheClientList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resp, err := watchOmitted(t, kvtest.Omitting{Longer: 1 << 30}, false).Recv()
		if err != nil || !resp.Canceled || resp.CompactRevision != 6 ||
			!strings.Contains(resp.CancelReason, "revision 5") {
			t.Errorf("told %.200v, %v", resp, err)
		}
	})
}
