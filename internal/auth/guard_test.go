package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"testing"
	"testing/synctest"

	"golang.org/x/crypto/bcrypt"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// cluster is a store with two guards, as two nodes have them.
type cluster struct {
	t           *testing.T
	store       *kvfake.Store
	here, there *auth.Guard
}

// inCluster runs a test in virtual time.
func inCluster(t *testing.T, f func(c *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		store := kvfake.New()
		guard := func() *auth.Guard {
			k := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{})
			t.Cleanup(k.Close)
			return auth.NewGuard(store, k)
		}
		c := &cluster{t, store, guard(), guard()}
		synctest.Wait()
		f(c)
	})
}

func (c *cluster) change(changes ...auth.Change) {
	c.t.Helper()
	for _, change := range changes {
		if err := c.here.Change(auth.AsNode(c.t.Context()), change); err != nil {
			c.t.Fatal(err)
		}
	}
}

// enable adds the users root and alice, who has the role reader, and enables
// authentication. Passwords equal the names.
func (c *cluster) enable() {
	c.t.Helper()
	c.change(
		auth.AddUser("root", hash(c.t, "root")), auth.GrantRole("root", auth.Root),
		auth.AddUser("alice", hash(c.t, "alice")), auth.AddRole("reader"),
		auth.GrantRole("alice", "reader"), auth.Enable([]byte("key")),
	)
}

// putWithLease puts a key with a new lease, past the guards.
func (c *cluster) putWithLease(key []byte, id kv.LeaseID) {
	c.t.Helper()
	ctx := c.t.Context()
	_, err := c.store.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: id, TTL: 1000})
	if err == nil {
		_, err = kv.Put(ctx, c.store, kv.PutRequest{Key: key, Lease: id})
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// hash returns the hash of a password, with the least work: tests check many.
func hash(t *testing.T, password string) []byte {
	t.Helper()
	h, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func as(ctx context.Context, user string) context.Context {
	return auth.NewContext(ctx, auth.Credentials{User: user, Password: user})
}

// watchA watches the key a. The caller closes the stream.
func watchA(t *testing.T, g *auth.Guard, ctx context.Context) kv.WatchStream {
	t.Helper()
	stream, err := g.Watch(ctx)
	if err == nil {
		_, err = stream.Add(kv.WatchRequest{Range: kv.PointRange([]byte("a"))})
	}
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

// calls has each method of the interfaces, and which errors users without permissions
// get.
var calls = map[string]struct {
	call func(ctx context.Context, g auth.Front) error
	// nobody, somebody and root tell which callers are allowed.
	nobody, somebody, root bool
}{
	"Range": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
		return err
	}, root: true},
	"Txn": {call: func(ctx context.Context, g auth.Front) error {
		_, err := kv.Put(ctx, g, kv.PutRequest{Key: []byte("a")})
		return err
	}, root: true},
	"Compact": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Compact(ctx, 2)
		return err
	}, root: true},
	"BumpRevision": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.BumpRevision(ctx, 2)
		return err
	}, root: true},
	"Watch": {call: func(ctx context.Context, g auth.Front) error {
		stream, err := g.Watch(ctx)
		if err != nil {
			return err
		}
		defer stream.Close()
		_, err = stream.Add(kv.WatchRequest{Range: kv.PointRange([]byte("a"))})
		return err
	}, root: true},
	"LeaseGrant": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 10})
		return err
	}, somebody: true, root: true},
	"LeaseRevoke": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.LeaseRevoke(ctx, 8)
		return err
	}, root: true},
	"LeaseKeepAlive": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.LeaseKeepAlive(ctx, 7)
		return err
	}, root: true},
	"LeaseTimeToLive": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.LeaseTimeToLive(ctx, 7, true)
		return err
	}, root: true},
	"Leases": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Leases(ctx)
		return err
	}, root: true},
	"Status": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Status(ctx)
		return err
	}, somebody: true, root: true},
	"Statuses": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Statuses(ctx)
		return err
	}, somebody: true, root: true},
	"Standing": {call: func(_ context.Context, g auth.Front) error {
		g.Standing()
		return nil
	}, nobody: true, somebody: true, root: true},
	"Alarms": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.Alarms(ctx)
		return err
	}, somebody: true, root: true},
	"RaiseAlarm": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.RaiseAlarm(ctx, kv.Alarm{Node: 1, Kind: kv.AlarmCorrupt})
		return err
	}, root: true},
	"ClearAlarm": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.ClearAlarm(ctx, kv.Alarm{Node: 1, Kind: kv.AlarmCorrupt})
		return err
	}, root: true},
	"MoveLeader": {call: func(ctx context.Context, g auth.Front) error {
		return g.MoveLeader(ctx, 1)
	}, root: true},
	"Defragment": {call: func(ctx context.Context, g auth.Front) error {
		return g.Defragment(ctx)
	}, root: true},
	"AddNode": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.AddNode(ctx, "", "127.0.0.1:1")
		return err
	}, root: true},
	"AddLearner": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.AddLearner(ctx, "", "127.0.0.1:3")
		return err
	}, root: true},
	"MergeShard": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.MergeShard(ctx, []byte("m"))
		return err
	}, root: true},
	"SplitShard": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.SplitShard(ctx, []byte("m"))
		return err
	}, root: true},
	"MoveShard": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.MoveShard(ctx, kv.ShardMove{Shard: 1, From: 1, To: 2})
		return err
	}, root: true},
	"DrainNode": {call: func(ctx context.Context, g auth.Front) error {
		_, err := g.DrainNode(ctx, 2, true)
		return err
	}, root: true},
	"MoveNode": {call: func(ctx context.Context, g auth.Front) error {
		return g.MoveNode(ctx, 2, "127.0.0.1:2")
	}, root: true},
	"RemoveNode": {call: func(ctx context.Context, g auth.Front) error {
		return g.RemoveNode(ctx, 2)
	}, root: true},
	"PromoteNode": {call: func(ctx context.Context, g auth.Front) error {
		return g.PromoteNode(ctx, 3)
	}, root: true},
}

// TestEveryCall: each method of the interfaces is checked, or open on purpose.
func TestEveryCall(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		ctx := t.Context()
		c.putWithLease([]byte("s7"), 7) // alice may not touch these keys
		c.putWithLease([]byte("s8"), 8)
		c.enable()
		for _, i := range []reflect.Type{
			reflect.TypeFor[kv.Store](), reflect.TypeFor[kv.Maintainer](),
			reflect.TypeFor[kv.NodeAdmin](),
		} {
			for method := range i.Methods() {
				call, ok := calls[method.Name]
				if !ok {
					t.Errorf("who may call %s? The test does not say", method.Name)
					continue
				}
				tryCall(c, method.Name, "nobody", ctx, call.call, call.nobody,
					kv.ErrUnauthenticated)
				tryCall(c, method.Name, "alice", as(ctx, "alice"), call.call, call.somebody,
					kv.ErrPermissionDenied)
				tryCall(c, method.Name, "root", as(ctx, "root"), call.call, call.root, nil)
			}
		}
	})
}

func tryCall(
	c *cluster, method, user string, ctx context.Context,
	call func(context.Context, auth.Front) error, allowed bool, want error,
) {
	c.t.Helper()
	if err := call(ctx, c.there); allowed && err != nil || !allowed && !errors.Is(err, want) {
		c.t.Errorf("%s by %s: %v, want it allowed: %v", method, user, err, allowed)
	}
}

// TestTransactions: each part of a transaction needs its permission, in both branches.
func TestTransactions(t *testing.T) {
	a := kv.PointRange([]byte("a"))
	read := kv.Op{Range: &kv.RangeRequest{Range: a}}
	put := kv.Op{Put: &kv.PutRequest{Key: []byte("a")}}
	prev := kv.Op{Put: &kv.PutRequest{Key: []byte("a"), PrevKV: true}}
	del := kv.Op{Delete: &kv.DeleteRequest{Range: a}}
	prevDel := kv.Op{Delete: &kv.DeleteRequest{Range: a, PrevKV: true}}
	foreign := kv.Op{Put: &kv.PutRequest{Key: []byte("a"), Lease: 7}}
	compare := kv.TxnRequest{Compares: []kv.Compare{{Key: []byte("a")}}}
	nest := func(op kv.Op) kv.Op { return kv.Op{Txn: &kv.TxnRequest{Failure: []kv.Op{op}}} }
	for _, test := range []struct {
		name        string
		txn         kv.TxnRequest
		read, write bool // is this permission enough?
	}{
		{"compare", compare, true, false},
		{"range", kv.TxnRequest{Success: []kv.Op{read}}, true, false},
		{"put", kv.TxnRequest{Success: []kv.Op{put}}, false, true},
		{"put in the other branch", kv.TxnRequest{Failure: []kv.Op{put}}, false, true},
		{"put with the version before", kv.TxnRequest{Success: []kv.Op{prev}}, false, false},
		{"delete", kv.TxnRequest{Success: []kv.Op{del}}, false, true},
		{"delete with the version before", kv.TxnRequest{Success: []kv.Op{prevDel}}, false, false},
		{"nested range", kv.TxnRequest{Success: []kv.Op{nest(read)}}, true, false},
		{"nested put", kv.TxnRequest{Success: []kv.Op{nest(put)}}, false, true},
		{"put with a lease of others", kv.TxnRequest{Success: []kv.Op{foreign}}, false, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				t := c.t
				ctx := t.Context()
				c.putWithLease([]byte("b"), 7)
				c.enable()
				for access, enough := range map[auth.Access]bool{
					auth.Read: test.read, auth.Write: test.write,
				} {
					c.change(auth.GrantPermission("reader", auth.Permission{
						Key: []byte("a"), Access: access,
					}))
					_, err := c.there.Txn(as(ctx, "alice"), test.txn)
					if enough && err != nil || !enough && !errors.Is(err, kv.ErrPermissionDenied) {
						t.Errorf("with access %d: %v", access, err)
					}
				}
			})
		})
	}
}

// TestChangesReachAllNodes: a granted permission works on another node at once, and a
// revoked one is refused there as soon as the change is answered. Watches end.
func TestChangesReachAllNodes(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		c.enable()
		ctx := as(t.Context(), "alice")
		read := func() error {
			_, err := c.there.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
			return err
		}
		permission := auth.Permission{Key: []byte("a"), RangeEnd: []byte("b")}
		for range 5 {
			c.change(auth.GrantPermission("reader", permission))
			if err := read(); err != nil {
				t.Fatalf("granted, and refused elsewhere: %v", err)
			}
			stream := watchA(t, c.there, ctx)
			defer stream.Close()
			ended := make(chan error, 1)
			go func() {
				_, err := stream.Next(t.Context())
				ended <- err
			}()
			c.change(auth.RevokePermission("reader", permission.Key, permission.RangeEnd))
			if err := read(); !errors.Is(err, kv.ErrPermissionDenied) {
				t.Fatalf("taken away, and allowed elsewhere: %v", err)
			}
			if err := <-ended; !errors.Is(err, kv.ErrPermissionDenied) {
				t.Fatalf("the watch goes on: %v", err)
			}
		}
	})
}

// TestTokens: a token counts on all nodes until the password changes.
func TestTokens(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		_, err := c.here.SignIn(t.Context(), "root", "root")
		if !errors.Is(err, auth.ErrNotEnabled) {
			t.Errorf("sign in without authentication: %v", err)
		}
		c.enable()
		if _, err := c.here.SignIn(t.Context(), "root", "alice"); !errors.Is(err, auth.ErrSignIn) {
			t.Errorf("sign in with a wrong password: %v", err)
		}
		status := func(token string) error {
			_, err := c.there.Status(auth.NewContext(t.Context(), auth.Credentials{Token: token}))
			return err
		}
		signIn := func() string {
			token, err := c.here.SignIn(t.Context(), "alice", "alice")
			if err != nil {
				t.Fatal(err)
			}
			if err := status(token); err != nil {
				t.Fatalf("a new token: %v", err)
			}
			return token
		}
		token := signIn()
		other := "B"
		if token[0] == 'B' { // the first bytes are random
			other = "C"
		}
		for _, forged := range []string{
			"x", token[:len(token)-1], token + "AAAA", other + token[1:],
		} {
			if err := status(forged); !errors.Is(err, auth.ErrToken) {
				t.Errorf("a forged token: %v", err)
			}
		}
		c.change(auth.SetPassword("alice", hash(t, "alice")))
		if err := status(token); !errors.Is(err, auth.ErrToken) {
			t.Errorf("a token from before a new password: %v", err)
		}
	})
}
