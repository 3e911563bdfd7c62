// Package etcdwal writes the log of a killed member of etcd, for tests of a takeover.
package etcdwal

import (
	"encoding/json"
	"errors"
	"path/filepath"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

func init() { wal.SegmentSizeBytes = 64 << 10 }

// Add returns the entry that adds a member.
func Add(id uint64, name, peerURL string, learner bool) proto.Message {
	m := membership.Member{ID: types.ID(id)}
	m.Name, m.PeerURLs, m.IsLearner = name, []string{peerURL}, learner
	context, _ := json.Marshal(m) // no error for this type
	return &raftpb.ConfChange{NodeId: &id, Context: context}
}

// Write creates the log in the data directory of a member. It begins at index 1, and has no commit
// index. Each entry is from Add, or is an InternalRaftRequest.
func Write(dir string, id uint64, log ...proto.Message) error {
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
	if err != nil {
		return err
	}
	return errors.Join(files.Save(&raftpb.HardState{Term: new(uint64(2))}, entries), files.Close())
}
