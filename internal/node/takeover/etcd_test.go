package takeover

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/node"
)

func init() { wal.SegmentSizeBytes = 64 << 10 }

// request is an entry in etcd's log.
type request = pb.InternalRaftRequest

func put(key, value string) *request {
	return &request{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// add returns the entry that adds a member.
func add(id uint64, c *node.Config, learner bool) proto.Message {
	m := membership.Member{ID: types.ID(id)}
	m.Name, m.PeerURLs, m.IsLearner = c.Name, []string{"http://" + c.AdvertisePeer}, learner
	context, _ := json.Marshal(m)
	return &raftpb.ConfChange{NodeId: &id, Context: context}
}

// writeEtcd writes the directory of a member that was killed before its database had any entry, or
// its log a commit index.
func writeEtcd(t *testing.T, dir string, id uint64, log ...proto.Message) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Join(dir, "member/snap"), 0o700))
	must(t, writeFile(filepath.Join(dir, "member/snap/db"), func(file *os.File) error {
		db := bolt.NewWriter(file)
		must(t, db.Begin("key"))
		return db.Close()
	}))
	var entries []*raftpb.Entry
	for i, message := range log {
		data, _ := proto.Marshal(message)
		entry := &raftpb.Entry{Term: new(uint64(2)), Index: new(uint64(i + 1)), Data: data}
		if _, ok := message.(*raftpb.ConfChange); ok {
			entry.Type = raftpb.EntryConfChange.Enum()
		}
		entries = append(entries, entry)
	}
	owner, _ := proto.Marshal(&pb.Metadata{NodeID: &id, ClusterID: new(uint64(7))})
	files, err := wal.Create(nil, filepath.Join(dir, "member/wal"), owner)
	must(t, err)
	must(t, files.Save(&raftpb.HardState{Term: new(uint64(2))}, entries))
	must(t, files.Close())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
