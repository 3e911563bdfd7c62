package auth_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// cutOffWithLease gives alice a tenant on one node, and a lease. Then it cuts node 1 off from all
// others, and returns a function that renews the lease there.
func (h *hostCluster) cutOffWithLease(on kv.NodeID) (renew func() error) {
	h.is(h.create(h.there, auth.NewTenant{Name: "t", Users: []string{"alice"}}), nil)
	h.is(h.host.ChangeMap(h.t.Context(), func(m *placement.Map) (placement.Map, error) {
		next := *m
		next.Tenants = []placement.Shard{m.Tenants[0]}
		next.Tenants[0].Nodes = []kv.NodeID{on}
		return next, nil
	}), nil)
	lease, err := h.here.LeaseGrant(h.by("alice"), kv.LeaseGrantRequest{TTL: 3600})
	h.is(err, nil)
	h.mortal.cutOff.Store(true)
	h.mortal.apart.Store(true)
	<-time.After(2 * auth.ViewTTL)
	return func() error {
		ctx, cancel := context.WithTimeout(h.by("alice"), time.Minute)
		defer cancel()
		_, err := h.here.LeaseKeepAlive(ctx, lease.ID)
		return err
	}
}

// Behind a partition, a tenant with its majority renews leases. So a revocation can't succeed.
func TestRevocationNeedsTheTenantsMajority(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		renew := h.cutOffWithLease(1)
		h.is(renew(), nil)
		h.is(h.there.Change(h.by("root"), auth.DeleteUser("alice")), kv.ErrUncertain)
		h.is(h.there.Change(h.by("root"), auth.All()), nil)
		h.mortal.apart.Store(false)
		<-time.After(time.Second)
		if renew() == nil {
			t.Error("a deleted user renews a lease")
		}
	})
}

func TestNoRenewalWithoutTheTenantsMajority(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		renew := h.cutOffWithLease(2)
		h.mortal.apart.Store(false)
		h.is(renew(), nil)
		h.mortal.apart.Store(true)
		h.is(h.there.Change(h.by("root"), auth.DeleteUser("alice")), nil)
		if renew() == nil {
			t.Error("a deleted user renews a lease")
		}
	})
}

func TestUnreachedTenantCanBeDeleted(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.cutOffWithLease(1)
		h.is(h.there.DeleteTenant(h.by("root"), "t"), nil)
	})
}

// A node of the tenant restarts with a damaged note. It counts for a node that has what it has
// known, and takes the users from there.
func TestRestartedNodeCountsByItsNotedVersion(t *testing.T) {
	for _, missed := range []uint64{0, 1} {
		inHosting(t, func(h *hostCluster) {
			renew := h.cutOffWithLease(3)
			h.is(h.host.NoteUsers(kv.Record{Version: h.host.NotedUsers().Version + missed}), nil)
			restarted := auth.NewKeeper(forgetfulHost{h.mortal}, slog.New(slog.DiscardHandler),
				auth.Policy{})
			defer restarted.Close()
			h.mortal.apart.Store(false)
			<-time.After(time.Second)
			knows := restarted.KnownRevision() > 0
			if err := renew(); (err == nil) != (missed == 0) || knows != (missed == 0) {
				t.Errorf("after %d missed changes: %v; it has users: %t", missed, err, knows)
			}
		})
	}
}

// The tenant's only node restarts without the system shard.
func TestRestartedNodeRenewsByItsNote(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.cutOffWithLease(1)
		lease, err := h.there.LeaseGrant(h.by("alice"), kv.LeaseGrantRequest{TTL: 3600})
		h.is(err, nil)
		k := auth.NewKeeper(forgetfulHost{h.mortal}, slog.New(slog.DiscardHandler), auth.Policy{})
		defer k.Close()
		restarted := auth.NewGuard(h.host, k)
		ctx, cancel := context.WithTimeout(h.by("alice"), time.Minute)
		defer cancel()
		_, err = restarted.LeaseKeepAlive(ctx, lease.ID)
		h.is(err, nil)
		_, err = kv.Put(ctx, restarted, kv.PutRequest{Key: []byte("k")})
		h.is(err, kv.ErrNoLeader)
	})
}

// Users may have lost their rights while the node and its peer were down. Only the majority of a
// tenant knows better.
func TestNoteAllowsOnlyReadsOfReachedTenants(t *testing.T) {
	for _, c := range []struct {
		user string
		on   kv.NodeID
		want error
	}{
		{"alice", 1, kv.ErrPermissionDenied}, // the note decides, and has no key for her
		{"alice", 3, kv.ErrNoLeader},
		{"root", 1, kv.ErrNoLeader},
	} {
		inHosting(t, func(h *hostCluster) {
			h.cutOffWithLease(c.on)
			k := auth.NewKeeper(forgetfulHost{h.mortal}, slog.New(slog.DiscardHandler),
				auth.Policy{})
			defer k.Close()
			ctx, cancel := context.WithTimeout(h.by(c.user), time.Minute)
			defer cancel()
			_, err := auth.NewGuard(h.host, k).Range(ctx,
				kv.RangeRequest{Range: kv.PointRange([]byte("a")), Serializable: true})
			h.is(err, c.want)
		})
	}
}

// The note is damaged, or a restore has made none.
func TestNoteIsWrittenAgain(t *testing.T) {
	for _, isMissing := range []bool{false, true} {
		inHosting(t, func(h *hostCluster) {
			<-time.After(time.Second)
			whole := h.host.NotedUsers()
			h.is(h.host.NoteUsers(kv.Record{Version: whole.Version}), nil)
			h.is(h.host.NoteAuth(!isMissing), nil)
			k := auth.NewKeeper(h.mortal, slog.New(slog.DiscardHandler), auth.Policy{})
			defer k.Close()
			<-time.After(time.Second)
			if got := h.host.NotedUsers(); !h.host.HadAuth() || !bytes.Equal(got.Data, whole.Data) {
				t.Errorf("noted are %v and %+v", h.host.HadAuth(), got)
			}
		})
	}
}

// A recovery has taken the system shard back, so its record may be older than a note, or differ.
func TestSystemShardOverrulesTheNote(t *testing.T) {
	for _, ahead := range []uint64{0, 5} {
		inHosting(t, func(h *hostCluster) {
			<-time.After(time.Second)
			noted := h.host.NotedUsers()
			noted.Data = bytes.ReplaceAll(noted.Data, []byte("alice"), []byte("alike"))
			noted.Version += ahead
			h.is(h.host.NoteUsers(noted), nil)
			k := auth.NewKeeper(forgetfulHost{h.mortal}, slog.New(slog.DiscardHandler),
				auth.Policy{})
			defer k.Close()
			ctx, cancel := context.WithTimeout(h.by("alice"), time.Second)
			defer cancel()
			h.is(k.RequireUser(ctx), nil)
		})
	}
}

// forgetfulHost has no replica of the system shard.
type forgetfulHost struct{ *mortalHost }

func (forgetfulHost) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, false }

func TestRepeatedRevocationFailsAgain(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.change(auth.GrantPermission("reader", auth.NewPermission(kv.Range{}, auth.ReadWrite)))
		h.cutOffWithLease(1)
		for _, c := range []auth.Change{
			auth.RevokeRole("alice", "reader"), auth.DeleteRole("reader"),
		} {
			h.is(h.there.Change(h.by("root"), c), kv.ErrUncertain)
		}
		h.is(h.there.Change(h.by("root"), auth.AddUser("bob", nil)), nil)
	})
}
