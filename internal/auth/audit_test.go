package auth_test

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"unicode"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// auditLine is a line of the audit log.
type auditLine struct {
	Call, User, Address, Result, Error, Users string
	Keys                                      []map[string]string
	MoreKeys                                  int `json:"more_keys"`
}

// inAudited runs a test with a guard that has an audit log. take returns the lines since it was
// last called.
func inAudited(t *testing.T, f func(c *cluster, take func() []auditLine)) {
	inAuditedBy(t, auth.Policy{}, f)
}

func inAuditedBy(t *testing.T, policy auth.Policy, f func(c *cluster, take func() []auditLine)) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		store := kvfake.New()
		policy.AuditLog = &log
		k := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
		defer k.Close()
		guard := auth.NewGuard(store, k)
		synctest.Wait()
		f(&cluster{t, store, guard, guard}, func() []auditLine {
			var lines []auditLine
			for text := range strings.Lines(log.String()) {
				if strings.ContainsFunc(strings.TrimSuffix(text, "\n"), unicode.IsControl) {
					t.Errorf("a control character is in %q", text)
				}
				var line auditLine
				if err := json.Unmarshal([]byte(text), &line); err != nil {
					t.Fatalf("%v: %s", err, text)
				}
				lines = append(lines, line)
			}
			log.Reset()
			return lines
		})
	})
}

func TestTheLogEscapesControls(t *testing.T) {
	inAudited(t, func(c *cluster, take func() []auditLine) {
		const key = "\x1b\x7f\u0080\u009b2J\u009f\u00a0é"
		_, _ = c.here.Front().Range(c.t.Context(),
			kv.RangeRequest{Range: kv.PointRange([]byte(key))})
		if lines := take(); len(lines) != 1 || lines[0].Keys[0]["key"] != key {
			c.t.Errorf("the log is %+v", lines)
		}
	})
}

// TestEveryCallIsLogged: one line for each call of the interfaces that clients can make,
// whether it is allowed or not.
func TestEveryCallIsLogged(t *testing.T) {
	inAudited(t, func(c *cluster, take func() []auditLine) {
		t := c.t
		c.putWithLease([]byte("s7"), 7)
		c.putWithLease([]byte("s8"), 8)
		c.enable()
		if lines := take(); len(lines) > 0 {
			t.Errorf("the node's own calls are logged: %v", lines)
		}
		front := c.here.Front()
		for method := range reflect.TypeFor[auth.Front]().Methods() {
			if method.Name == "Standing" {
				continue // no call of a client's
			}
			test, ok := calls[method.Name]
			if !ok {
				t.Errorf("%s is not tested", method.Name)
				continue
			}
			for _, by := range []struct {
				user    string
				allowed bool
			}{{"", test.nobody}, {"alice", test.somebody}, {"root", test.root}} {
				ctx := auth.WithAddress(t.Context(), "10.0.0.7:5000")
				if by.user != "" {
					ctx = as(ctx, by.user)
				}
				_ = test.call(ctx, front)
				want := map[bool]string{true: "ok", false: "refused"}[by.allowed]
				lines := take()
				if len(lines) != 1 || lines[0].Call != method.Name || lines[0].User != by.user ||
					lines[0].Address != "10.0.0.7:5000" || lines[0].Result != want {
					t.Errorf("%s by %q, which is %s: %+v", method.Name, by.user, want, lines)
				}
			}
		}
	})
}

// unlogged has the methods of Keeper that write no line of their own.
var unlogged = []string{
	"KnownRevision", // a metric
	"Close", "Open", "HasAuditLog", "CompleteStatus",
	"State",       // everybody may know whether authentication is enabled
	"RequireUser", // a part of calls that are logged
	"AsNodeInTenant", "ForWatch", "HasTenants", "Home", "Shards", "TenantOf", "OmittedTenants",
	"TenantOfKeys",
	"ForAllKeys", "ForSnapshot", "BoundSettings", "Tenants", // by RequireOwner or Tables
	"ShownFollow",     // a part of Tenants
	"RequireOutsider", // scrapes of metrics
	"AdmitStandby",    // polls; a refusal by RequireRoot
	"Account", "KnownAccount", "WithShare", "Hosting",
}

// TestUsersAreLogged: changes of users and roles are logged, but no passwords.
func TestUsersAreLogged(t *testing.T) {
	inAudited(t, func(c *cluster, take func() []auditLine) {
		t := c.t
		c.enable()
		tests := keeperCalls(c)
		for method := range reflect.TypeFor[*auth.Keeper]().Methods() {
			test, ok := tests[method.Name]
			if !ok {
				if !slices.Contains(unlogged, method.Name) {
					t.Errorf("is Keeper.%s logged? The test does not say", method.Name)
				}
				continue
			}
			err := test.call(as(t.Context(), "root"))
			lines := take()
			if len(lines) != 1 {
				t.Errorf("%s, %v: %d lines", method.Name, err, len(lines))
				continue
			}
			if strings.Contains(lines[0].Error, "wrong password") {
				t.Errorf("%s: %s", method.Name, lines[0].Error)
			}
			lines[0].Error = ""
			if !reflect.DeepEqual(lines[0], test.want) {
				t.Errorf("%s: %+v, want %+v", method.Name, lines[0], test.want)
			}
		}
	})
}

// TestKeysAreLogged: a line has the keys of the branch that was taken, and no values.
func TestKeysAreLogged(t *testing.T) {
	inAudited(t, func(c *cluster, take func() []auditLine) {
		t := c.t
		value := []byte("secret value")
		put := func(key string) kv.Op {
			return kv.Op{Put: &kv.PutRequest{Key: []byte(key), Value: value}}
		}
		all := kv.Op{Delete: &kv.DeleteRequest{
			Range: kv.Range{Start: []byte("a"), End: []byte("b")},
		}}
		rest := kv.Op{Range: &kv.RangeRequest{Range: kv.Range{Start: []byte("x")}}}
		txn := kv.TxnRequest{
			Compares: []kv.Compare{{Key: []byte("c"), Target: kv.CompareValue, Value: value}},
			Success:  []kv.Op{put("not taken")},
			Failure:  []kv.Op{put("\xff\""), all, rest},
		}
		if _, err := c.here.Front().Txn(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		want := []map[string]string{
			{"access": "read", "key": "c"},
			{"access": "write", "key_base64": "/yI="},
			{"access": "delete", "from": "a", "to": "b"},
			{"access": "read", "from": "x"},
		}
		if lines := take(); len(lines) != 1 || !reflect.DeepEqual(lines[0].Keys, want) {
			t.Errorf("%+v", lines)
		}
		txn = kv.TxnRequest{}
		for i := range 20 {
			txn.Success = append(txn.Success, put(string(rune('a'+i))))
		}
		if _, err := c.here.Front().Txn(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		if lines := take(); len(lines) != 1 || len(lines[0].Keys) != 16 || lines[0].MoreKeys != 4 {
			t.Errorf("20 keys: %+v", lines)
		}
	})
}

// TestChangesAreLogged: if only changes are wanted, calls that read are logged if they are
// refused, and a transaction if it writes.
func TestChangesAreLogged(t *testing.T) {
	reading := []string{
		"Range", "Watch", "LeaseKeepAlive", "LeaseTimeToLive", "Leases", "Status", "Statuses",
		"Alarms",
	}
	inAuditedBy(t, auth.Policy{AuditChanges: true}, func(c *cluster, take func() []auditLine) {
		t := c.t
		c.putWithLease([]byte("s7"), 7)
		c.putWithLease([]byte("s8"), 8)
		c.enable()
		front := c.here.Front()
		for name, test := range calls {
			_ = test.call(as(t.Context(), "root"), front)
			lines, want := take(), 1
			if slices.Contains(reading, name) || name == "Standing" {
				want = 0
			}
			if len(lines) != want {
				t.Errorf("%s by root: %+v, want %d lines", name, lines, want)
			}
			_ = test.call(t.Context(), front)
			lines = take()
			if !test.nobody && (len(lines) != 1 || lines[0].Result != "refused") {
				t.Errorf("%s by nobody: %+v, want a line that it is refused", name, lines)
			}
		}
		key := []byte("s1")
		get := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange(key)}}
		txn := kv.TxnRequest{
			Compares: []kv.Compare{{Key: key, Target: kv.CompareVersion, Number: 5}},
			Success:  []kv.Op{{Put: &kv.PutRequest{Key: key}}}, Failure: []kv.Op{get},
		}
		if _, err := front.Txn(as(t.Context(), "root"), txn); err != nil || len(take()) > 0 {
			t.Errorf("a transaction that reads is logged, or fails: %v", err)
		}
	})
}

func BenchmarkAudit(b *testing.B) {
	store := kvfake.New()
	for name, policy := range map[string]auth.Policy{
		"without": {}, "with": {AuditLog: new(discard)},
	} {
		b.Run(name, func(b *testing.B) {
			k := auth.NewKeeper(store, slog.New(slog.DiscardHandler), policy)
			defer k.Close()
			front := auth.NewGuard(store, k).Front()
			ctx := auth.WithAddress(b.Context(), "10.0.0.7:5000")
			b.ReportAllocs()
			req := kv.RangeRequest{Range: kv.PointRange([]byte("a"))}
			for b.Loop() {
				if _, err := front.Range(ctx, req); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

type discard struct{}

func (*discard) Write(p []byte) (int, error) { return len(p), nil }

type keeperCall struct {
	call func(ctx context.Context) error
	want auditLine
}

// keeperCalls returns a call of each method of Keeper that is logged.
func keeperCalls(c *cluster) map[string]keeperCall {
	return map[string]keeperCall{
		"SignIn": {func(ctx context.Context) error {
			_, err := c.here.SignIn(ctx, "alice", "wrong password")
			return err
		}, auditLine{Call: "SignIn", User: "alice", Result: "refused"}},
		"SignOut": {func(ctx context.Context) error {
			return c.here.SignOut(ctx) // with a password, and no token
		}, auditLine{Call: "SignOut", User: "root", Result: "failed"}},
		"Self": {func(ctx context.Context) error {
			_, _, err := c.here.Self(ctx)
			return err
		}, auditLine{Call: "ReadUsers", User: "root", Result: "ok"}},
		"Change": {func(ctx context.Context) error {
			return c.here.Change(ctx, auth.AddUser("bob", nil))
		}, auditLine{Call: "ChangeUsers", User: "root", Result: "ok", Users: "bob"}},
		"Tables": {func(ctx context.Context) error {
			_, err := c.here.Tables(ctx, nil)
			return err
		}, auditLine{Call: "ReadUsers", User: "root", Result: "ok"}},
		"Viewer": {func(ctx context.Context) error {
			_, err := c.here.Viewer(ctx, "Top")
			return err
		}, auditLine{Call: "Top", User: "root", Result: "ok"}},
		"WithReadable": {func(ctx context.Context) error {
			read := func(auth.Readable) error { return nil }
			return c.here.WithReadable(ctx, "History", kv.PointRange([]byte("a")), read)
		}, auditLine{
			Call: "History", User: "root", Result: "ok",
			Keys: []map[string]string{{"access": "read", "key": "a"}},
		}},
		"RequireRoot": {func(ctx context.Context) error {
			return c.here.RequireRoot(ctx, "take a snapshot")
		}, auditLine{Call: "take a snapshot", User: "root", Result: "ok"}},
		"RequireOwner": {func(ctx context.Context) error {
			_, err := c.here.RequireOwner(as(ctx, "alice"), "hash")
			return err
		}, auditLine{Call: "hash", User: "alice", Result: "refused"}},
		"CreateTenant": {func(ctx context.Context) error {
			_, err := c.here.CreateTenant(as(ctx, "alice"), auth.NewTenant{})
			return err
		}, auditLine{Call: "CreateTenant", User: "alice", Result: "refused"}},
		"UpdateTenant": {func(ctx context.Context) error {
			return c.here.UpdateTenant(as(ctx, "alice"), "a", auth.TenantUpdate{})
		}, auditLine{Call: "UpdateTenant", User: "alice", Result: "refused"}},
		"DeleteTenant": {func(ctx context.Context) error {
			return c.here.DeleteTenant(as(ctx, "alice"), "a")
		}, auditLine{Call: "DeleteTenant", User: "alice", Result: "refused"}},
		"RestoreTenant": {func(ctx context.Context) error {
			return c.here.RestoreTenant(as(ctx, "alice"), auth.NewTenant{}, 0)
		}, auditLine{Call: "RestoreTenant", User: "alice", Result: "refused"}},
		"HashPassword": {func(ctx context.Context) error {
			_, err := c.here.HashPassword(as(ctx, "alice"), "wrong password")
			return err
		}, auditLine{Call: "ChangeUsers", User: "alice", Result: "refused"}},
	}
}
