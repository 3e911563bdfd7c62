package httpclient

import (
	"net/http"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

func TestPageIsReadAsProtobufWritesIt(t *testing.T) {
	body, err := proto.Marshal(&pb.RangeResponse{
		Header: &pb.ResponseHeader{Revision: 9}, More: true, Count: 300,
		Kvs: []*mvccpb.KeyValue{
			{
				Key: []byte("a"), Value: []byte("one"), CreateRevision: 2, ModRevision: 1 << 40,
				Version: 3, Lease: -4,
			},
			{Key: []byte("b")},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	r := reply{header: http.Header{"Content-Type": {kvjson.ProtobufType}}, body: body}
	want := kv.RangeResponse{More: true, Count: 300, KVs: []kv.KeyValue{
		{
			Key: []byte("a"), Value: []byte("one"), CreateRevision: 2, ModRevision: 1 << 40,
			Version: 3, Lease: -4,
		},
		{Key: []byte("b")},
	}}
	got, err := r.page()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
	if key := got.KVs[0].Key; cap(key) > len(key) {
		t.Error("appending to a key would overwrite what follows it")
	}
	r.body = body[:len(body)-1]
	if _, err := r.page(); err == nil {
		t.Error("a page that ends within a field is accepted")
	}
}
