package follow

import (
	"context"
	"encoding/json"
	"log/slog"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// usersNode has users, and no keys.
type usersNode struct {
	Node
	users auth.Tables
}

func (n *usersNode) Record(context.Context, kv.RecordName, uint64) (kv.Record, error) {
	data, err := json.Marshal(n.users)
	return kv.Record{Version: 1, Data: data}, err
}

func (n *usersNode) ReplaceRecord(
	_ context.Context, _ kv.RecordName, _ uint64, data []byte,
) (uint64, error) {
	n.users = auth.Tables{}
	return 1, json.Unmarshal(data, &n.users)
}

func (*usersNode) Follow(_ context.Context, req wire.Follow) (wire.Followed, error) {
	return wire.Followed{ModeState: req.ModeState}, nil
}

func (*usersNode) Standing() kv.Standing { return kv.Standing{} }

// usersSource is like an etcd: it has no catalog.
type usersSource struct {
	Source
	users auth.Tables
}

func (*usersSource) Head(context.Context, kv.Revision) (Head, error) { return Head{}, nil }

func (s *usersSource) Users(_ context.Context, known *auth.Tables) (*auth.Tables, error) {
	if known.Revision == s.users.Revision {
		return known, nil
	}
	return &s.users, nil
}

func TestUsersAfterReconnect(t *testing.T) {
	for revision, wantSaved := range map[uint64]int{4: 1, 5: 1, 6: 0} {
		n := &usersNode{users: auth.Tables{Revision: 5, Users: []auth.User{{Name: "eve"}}}}
		saved, source := 0, &usersSource{users: auth.Tables{Revision: revision}}
		s := New(n, Config{
			Runtime: sched.RealTime{}, Log: slog.New(slog.DiscardHandler),
			Save: func(context.Context, Keep) (string, error) {
				saved += len(n.users.Users)
				return "file", nil
			},
		})
		r := &record{Mode: wire.ModeFollowing, Epoch: 1, Session: 1}
		s.known.Store(r)
		err := link{source, s, r}.syncUsers(t.Context(), false)
		if err != nil || saved != wantSaved || !n.users.Same(&source.users) {
			t.Errorf("at %d it saves %d users, and has %+v: %v", revision, saved, n.users, err)
		}
	}
}
