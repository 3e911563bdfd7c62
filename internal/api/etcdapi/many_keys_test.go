package etcdapi_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// manyKeys short keys without values fit into a page by their bytes, but not into a response.
const manyKeys = 230_000

const ascend, descend = pb.RangeRequest_ASCEND, pb.RangeRequest_DESCEND

func shortKey(i int) []byte { return fmt.Appendf(nil, "k%06d", i) }

// startWithManyKeys returns a node with manyKeys keys. Each thousand has one revision, and the
// last ones are the oldest.
func startWithManyKeys(t *testing.T, cluster node.Cluster) *node.Node {
	limits := kv.DefaultLimits
	limits.OpsMax = 1000
	n := startNodes(t, cluster, limits, 1)[0].Node
	for first := manyKeys - limits.OpsMax; first >= 0; first -= limits.OpsMax {
		var req kv.TxnRequest
		for i := range limits.OpsMax {
			req.Success = append(req.Success, kv.Op{Put: &kv.PutRequest{Key: shortKey(first + i)}})
		}
		if _, err := n.Txn(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func TestManyShortKeys(t *testing.T) {
	suite.SkipUnlessLong(t)
	for _, cluster := range []node.Cluster{
		{}, {Shards: 3, SplitAt: [][]byte{shortKey(1000), shortKey(manyKeys - 1000)}},
	} {
		t.Run(fmt.Sprint(max(cluster.Shards, 1)), func(t *testing.T) {
			n := startWithManyKeys(t, cluster)
			conn := serve(t, etcdapi.Options{Store: n, Maintainer: n, RequestTimeout: time.Minute})
			listManyKeys(t, pb.NewKVClient(conn))
			_, err := pb.NewMaintenanceClient(conn).HashKV(t.Context(), &pb.HashKVRequest{})
			if err != nil {
				t.Errorf("hash: %v", err)
			}
			if _, err := backup.Write(t.Context(), n, io.Discard, backup.Options{}); err != nil {
				t.Errorf("backup: %v", err)
			}
			selectFromManyKeys(t, pb.NewKVClient(conn))
		})
	}
}

func listManyKeys(t *testing.T, client pb.KVClient) {
	for _, c := range []struct {
		r           *pb.RangeRequest
		keys, first int
	}{
		{&pb.RangeRequest{KeysOnly: true}, manyKeys, 0},
		{
			&pb.RangeRequest{SortOrder: descend, Limit: manyKeys - 1},
			manyKeys - 1, manyKeys - 1,
		},
		{&pb.RangeRequest{MaxCreateRevision: 2, Serializable: true}, 1000, manyKeys - 1000},
	} {
		c.r.Key, c.r.RangeEnd = []byte("k"), []byte("l")
		got, err := client.Range(t.Context(), c.r)
		if err != nil || got.Count != manyKeys || len(got.Kvs) != c.keys ||
			string(got.Kvs[0].Key) != string(shortKey(c.first)) {
			t.Errorf("%v: %d keys of %d, %v", c.r, len(got.GetKvs()), got.GetCount(), err)
		}
	}
}

// etcd's mutex puts its key and asks for the oldest one, in one transaction.
func selectFromManyKeys(t *testing.T, client pb.KVClient) {
	own, oldest := []byte("k!"), shortKey(manyKeys-1000)
	for _, c := range []struct {
		r    *pb.RangeRequest
		want []byte
	}{
		{&pb.RangeRequest{SortTarget: pb.RangeRequest_CREATE, SortOrder: ascend}, oldest},
		{&pb.RangeRequest{SortTarget: pb.RangeRequest_MOD, SortOrder: descend}, own},
		{&pb.RangeRequest{MaxModRevision: 2, KeysOnly: true}, oldest},
	} {
		c.r.Key, c.r.RangeEnd, c.r.Limit = []byte("k"), []byte("l"), 1
		resp, err := client.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{
			{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: own}}},
			{Request: &pb.RequestOp_RequestRange{RequestRange: c.r}},
		}})
		if err != nil {
			t.Errorf("%v: %v", c.r, err)
			continue
		}
		got := resp.Responses[1].GetResponseRange()
		if got.Count != manyKeys+1 || !got.More || len(got.Kvs) != 1 ||
			string(got.Kvs[0].Key) != string(c.want) {
			t.Errorf("%v: %v", c.r, got)
		}
	}
}
