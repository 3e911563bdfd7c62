package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/placement"
)

func TestSecondVoterIsNotToldOfItsRemoval(t *testing.T) {
	const at = 33
	data, err := proto.Marshal(change(raftpb.ConfChangeRemoveNode, 2))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name              string
		voters            int
		to, applied, told uint64
	}{
		{"the second of two", 2, 2, at - 1, at - 1},
		{"another replica", 2, 3, at - 1, at},
		{"one of three", 3, 2, at - 1, at},
		{"after a change without effect", 2, 2, at, at},
	} {
		m := Members{group: &group{}}
		m.state.desc.Replicas = make([]placement.Replica, c.voters)
		m.appended(&raftpb.Entry{
			Type: raftpb.EntryConfChange.Enum(), Index: new(uint64(at)), Data: data,
		})
		m.state.applied.Index = c.applied
		msg := &raftpb.Message{To: &c.to, Commit: new(uint64(at))}
		if m.hideRemoval(msg); msg.GetCommit() != c.told {
			t.Errorf("%s is told of commit %d, want %d", c.name, msg.GetCommit(), c.told)
		}
	}
}
