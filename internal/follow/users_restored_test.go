package follow

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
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
	t         *testing.T
	users     auth.Tables
	snapshots int
}

func (*usersSource) Head(context.Context, kv.Revision) (Head, error) { return Head{}, nil }

func (s *usersSource) Users(_ context.Context, known *auth.Tables) (*auth.Tables, error) {
	if known.Revision == s.users.Revision && known.Enabled == s.users.Enabled {
		return known, nil
	}
	return new(s.users.WithPasswordsOf(new(auth.Tables))), nil
}

func (s *usersSource) Snapshot(ctx context.Context, _ func(_, _ int64)) (io.ReadSeekCloser, error) {
	s.snapshots++
	file, err := os.CreateTemp(s.t.TempDir(), "")
	if err == nil {
		_, err = etcdfile.Write(ctx, kvfake.New(), &s.users, file, etcdfile.Options{})
	}
	return file, err
}

// usersAt returns the user root, and others.
func usersAt(revision uint64, enabled bool, password string, others ...auth.User) auth.Tables {
	root := auth.User{Name: auth.Root, PasswordHash: []byte(password), Roles: []string{auth.Root}}
	return auth.Tables{Revision: revision, Enabled: enabled, Users: append(others, root)}
}

// linkUsers returns a link in session 1, and the users that it saves.
func linkUsers(n *usersNode, source *usersSource) (_ link, saved *[]auth.Tables) {
	saved = new([]auth.Tables)
	s := New(n, Config{
		Runtime: sched.RealTime{}, Log: slog.New(slog.DiscardHandler),
		Save: func(context.Context, Keep) (string, error) {
			*saved = append(*saved, n.users)
			return "file", nil
		},
	})
	r := &record{Mode: wire.ModeFollowing, Epoch: 1, Session: 1}
	s.known.Store(r)
	return link{source, s, r}, saved
}

func TestSourceHasOtherUsers(t *testing.T) {
	eve := auth.User{Name: "eve"}
	own := usersAt(5, true, "a", eve)
	for name, test := range map[string]struct {
		source    auth.Tables
		inContact bool
		files     int
		want      error
	}{
		"lower revision":         {source: usersAt(4, true, "a"), files: 1},
		"same revision":          {source: usersAt(5, true, "a"), files: 1},
		"higher revision":        {source: usersAt(6, true, "a"), files: 1},
		"deleted":                {source: usersAt(6, true, "a"), inContact: true},
		"only another password":  {source: usersAt(5, true, "b", eve), files: 1},
		"a later password":       {source: usersAt(6, true, "b", eve)},
		"disabled":               {source: usersAt(6, false, "a", eve)},
		"disabled, and deleted":  {source: usersAt(7, false, "a"), inContact: true},
		"open":                   {source: usersAt(5, false, "a", eve), want: errSourceOpen},
		"open, another password": {source: usersAt(6, false, "b", eve), want: errSourceOpen},
		"open, higher revision":  {source: usersAt(9, false, "a"), want: errSourceOpen},
		"open, behind a proxy":   {usersAt(4, false, "a"), true, 0, errSourceOpen},
	} {
		n := &usersNode{users: own}
		source := &usersSource{t: t, users: test.source}
		l, saved := linkUsers(n, source)
		if test.inContact {
			l.store.keepContact(l.store.cfg.Runtime.Now())
		}
		err, want := l.syncUsers(t.Context(), true), test.source
		if test.want != nil {
			want = own
		}
		if !errors.Is(err, test.want) || !n.users.Same(&want) || len(*saved) != test.files ||
			test.files > 0 && !(*saved)[0].Same(&own) {
			t.Errorf("%s: it saves %+v, and has %+v: %v", name, *saved, n.users, err)
		}
		err = l.syncUsers(t.Context(), true)
		if !errors.Is(err, test.want) || source.snapshots > 1 {
			t.Errorf("%s: two polls read %d snapshots: %v", name, source.snapshots, err)
		}
	}
}

func TestLaterWriteSparesASnapshot(t *testing.T) {
	for position, want := range map[kv.Revision]int{kv.FirstRevision: 2, kv.FirstRevision + 1: 1} {
		source := &usersSource{t: t, users: usersAt(5, true, "a")}
		l, _ := linkUsers(&usersNode{users: source.users}, source)
		first := l.syncUsers(t.Context(), true)
		s := session{driver: &driver{Store: l.store}, link: l, position: position}
		s.carryPasswords(t.Context(), 2)
		l.record = &record{Mode: wire.ModeFollowing, Session: 2}
		err := errors.Join(first, l.syncUsers(t.Context(), true), l.syncUsers(t.Context(), true))
		if err != nil || source.snapshots != want {
			t.Errorf("at %d it reads %d snapshots: %v", position, source.snapshots, err)
		}
	}
}
