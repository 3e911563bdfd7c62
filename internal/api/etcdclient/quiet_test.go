package etcdclient

import (
	"net"
	"path"
	"slices"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// loggingMember has a log entry for each put, change of users, and question.
type loggingMember struct {
	id                       uint64
	errors                   []string
	puts, changes, questions atomic.Uint64
}

const etcdMemberID = 1 << 60

func (m *loggingMember) serve(_ any, stream grpc.ServerStream) error {
	h := &pb.ResponseHeader{ClusterId: 1, MemberId: m.id, Revision: int64(1 + m.puts.Load())}
	switch method, _ := grpc.MethodFromServerStream(stream); path.Base(method) {
	case "Range", "MemberList":
		return stream.SendMsg(&pb.RangeResponse{Header: h})
	case "Status":
		index := m.puts.Load() + m.changes.Load() + m.questions.Load()
		return stream.SendMsg(&pb.StatusResponse{
			Header: h, RaftIndex: index, RaftAppliedIndex: index, Errors: m.errors,
		})
	case "AuthStatus":
		m.questions.Add(1)
		return stream.SendMsg(&pb.AuthStatusResponse{AuthRevision: 1 + m.changes.Load()})
	}
	m.questions.Add(1)
	return stream.SendMsg(new(emptypb.Empty))
}

func (m *loggingMember) connect(t *testing.T) *Client {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer(grpc.UnknownServiceHandler(m.serve))
	t.Cleanup(server.Stop)
	go func() { _ = server.Serve(listener) }()
	c, err := New(Options{Endpoints: []string{"http://" + listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestUsersAreAskedForOnlyAfterAChange(t *testing.T) {
	m := &loggingMember{id: etcdMemberID}
	c, known := m.connect(t), &auth.Tables{Revision: 1}
	for i, step := range []struct{ puts, changes, questions uint64 }{
		{questions: 1}, {}, {puts: 3}, {puts: 1, changes: 1, questions: 4}, {}, {puts: 1},
	} {
		m.puts.Add(step.puts)
		revision, questions := 1+m.changes.Add(step.changes), m.questions.Load()+step.questions
		got, err := c.Users(t.Context(), known)
		if err != nil || got.Revision != revision || m.questions.Load() != questions {
			t.Fatalf("step %d: %+v after %d questions: %v", i, got, m.questions.Load(), err)
		}
	}
}

func TestAlarmsComeFromStatus(t *testing.T) {
	for name, test := range map[string]struct {
		member    *loggingMember
		want      []kv.Alarm
		questions uint64
	}{
		"none": {member: &loggingMember{id: etcdMemberID}},
		"one": {
			member: &loggingMember{id: etcdMemberID, errors: []string{"memberID:7 alarm:CORRUPT "}},
			want:   []kv.Alarm{{Node: 7, Kind: kv.AlarmCorrupt}},
		},
		"another error": {&loggingMember{id: etcdMemberID, errors: []string{"no leader"}}, nil, 1},
		"Miruvor":       {member: &loggingMember{id: 1}, questions: 1},
	} {
		got, err := test.member.connect(t).Alarms(t.Context())
		questions := test.member.questions.Load()
		if err != nil || !slices.Equal(got, test.want) || questions != test.questions {
			t.Errorf("%s: %v after %d questions: %v", name, got, questions, err)
		}
	}
}
