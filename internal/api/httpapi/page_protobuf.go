package httpapi

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
)

// protobufPage encodes a page as etcd's RangeResponse. A client decodes that several times faster
// than JSON.
func protobufPage(resp *kv.RangeResponse) ([]byte, error) {
	page := &pb.RangeResponse{More: resp.More, Count: resp.Count}
	page.Kvs = make([]*mvccpb.KeyValue, len(resp.KVs))
	for i, pair := range resp.KVs {
		page.Kvs[i] = &mvccpb.KeyValue{
			Key: pair.Key, Value: pair.Value, Version: pair.Version, Lease: int64(pair.Lease),
			CreateRevision: int64(pair.CreateRevision), ModRevision: int64(pair.ModRevision),
		}
	}
	return proto.Marshal(page)
}
