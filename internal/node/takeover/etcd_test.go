package takeover

import (
	"os"
	"path/filepath"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/testing/etcdwal"
)

// request is an entry in etcd's log.
type request = pb.InternalRaftRequest

func put(key, value string) *request {
	return &request{Put: &pb.PutRequest{Key: []byte(key), Value: []byte(value)}}
}

// add returns the entry that adds a member.
func add(id uint64, c *node.Config, learner bool) proto.Message {
	return etcdwal.Add(id, c.Name, "http://"+c.AdvertisePeer, learner)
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
	must(t, etcdwal.Write(dir, id, log...))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
