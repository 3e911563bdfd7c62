package httpclient

import (
	"encoding/json"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// page decodes a page of a list. Nodes of release 0.4 send JSON, whatever is asked for.
func (r *reply) page() (kv.RangeResponse, error) {
	if r.header.Get("Content-Type") != kvjson.ProtobufType {
		var j kvjson.Page
		if err := json.Unmarshal(r.body, &j); err != nil {
			return kv.RangeResponse{}, err
		}
		return j.Decode()
	}
	var message pb.RangeResponse
	if err := proto.Unmarshal(r.body, &message); err != nil {
		return kv.RangeResponse{}, err
	}
	pairs := make([]kv.KeyValue, len(message.Kvs))
	for i, k := range message.Kvs {
		pairs[i] = kv.KeyValue{
			Key: k.Key, Value: k.Value, Version: k.Version, Lease: kv.LeaseID(k.Lease),
			CreateRevision: kv.Revision(k.CreateRevision), ModRevision: kv.Revision(k.ModRevision),
		}
	}
	return kv.RangeResponse{KVs: pairs, More: message.More, Count: message.Count}, nil
}
