package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// host has the tenants a and b, and a third shard. Each has two keys with its letter.
type host struct {
	tables auth.Tables
	shards [3]*fakeTenant
}

type fakeTenant struct {
	unused
	kv.Store
	mode wire.ModeState
	// secondPage, unless nil, runs when the second page is asked for the second time. The first
	// time fails, as if the tenant were too large to be read ahead.
	secondPage func() error
	asked      int
}

type unused struct{ kv.Tenant }

func (f *fakeTenant) Follow(context.Context, wire.Follow) (wire.Followed, error) {
	return wire.Followed{ModeState: f.mode}, nil
}

func (f *fakeTenant) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := f.Store.Range(ctx, req)
	if f.secondPage != nil && req.Start != nil {
		switch f.asked++; f.asked {
		case 1:
			err = kv.ErrInvalid
		case 2:
			err = f.secondPage()
		}
	}
	return resp, err
}

func newHost(t *testing.T) *host {
	h := &host{tables: auth.Tables{Tenants: []auth.Tenant{
		{Name: "a", Shard: kv.FirstTenant}, {Name: "b", Shard: kv.FirstTenant + 1},
	}}}
	for i, letter := range []string{"a", "b", "c"} {
		h.shards[i] = &fakeTenant{Store: kvfake.New()}
		grant(t, h.shards[i], 7, 60)
		put(t, h.shards[i], "1", letter, 7)
		put(t, h.shards[i], "2", letter, 0)
	}
	return h
}

func (h *host) TenantShards(context.Context, bool) (list []kv.TenantShard, _ error) {
	for i := range h.shards {
		list = append(list, kv.TenantShard{ID: kv.FirstTenant + kv.ShardID(i), QuotaBytes: 1000})
	}
	return list, nil
}

func (h *host) Tenant(_ context.Context, id kv.ShardID) (kv.Tenant, error) {
	return h.shards[id-kv.FirstTenant], nil
}

func (h *host) options() backup.Options {
	users := func(context.Context) (*auth.Tables, error) { return new(h.tables), nil }
	return backup.Options{Tenants: h, Users: users, PageBytes: 1}
}

// replace lets an entry take the place of all, while a is read.
func (h *host) replace(entry auth.Tenant) {
	h.shards[0].secondPage = func() error {
		h.tables.Tenants = []auth.Tenant{entry}
		return kv.ErrTenantNotFound
	}
}

// wantSections checks the values in a file's sections, and the writer's summary.
func wantSections(t *testing.T, file io.Reader, written backup.Summary, want string) {
	t.Helper()
	var got strings.Builder
	sum, err := backup.Read("file", file, backup.Sink{Tenant: func(s backup.Tenant) backup.Sink {
		fmt.Fprintf(&got, "%s:", s.Name)
		return backup.Sink{
			Key:   func(k *kv.KeyValue) error { got.Write(k.Value); return nil },
			Lease: func(l *kv.Lease) error { fmt.Fprintf(&got, "%d ", l.ID); return nil },
			Void:  func() { got.WriteString("(void) ") },
		}
	}})
	fmt.Fprintf(&got, "omits %d", sum.Tenants.Omitted)
	if err != nil || got.String() != want || sum != written {
		t.Errorf("got %.99q, %v; want %.99q\nread  %+v\nwrote %+v", &got, err, want, sum, written)
	}
}

func TestTenantsChangeDuringABackup(t *testing.T) {
	const third = kv.FirstTenant + 2
	for name, test := range map[string]struct {
		change func(*host)
		want   string
	}{
		"unchanged": {func(*host) {}, "a:aa7 b:bb7 omits 0"},
		"compacted": {func(h *host) {
			h.shards[0].secondPage = func() error { return kv.ErrCompacted }
		}, "a:a(void) a:aa7 b:bb7 omits 0"},
		"deleted": {func(h *host) { h.replace(h.tables.Tenants[1]) }, "a:a(void) b:bb7 omits 1"},
		"restored": {func(h *host) {
			h.replace(auth.Tenant{Name: "a", Shard: third, ID: kv.TenantID(kv.FirstTenant)})
		}, "a:a(void) a:cc7 b:bb7 omits 0"},
		"somebody else gets its name": {func(h *host) {
			h.replace(auth.Tenant{Name: "a", Shard: third})
		}, "a:a(void) b:bb7 omits 1"},
		"begins to copy": {func(h *host) {
			b := h.shards[1]
			b.mode.Mode, b.secondPage = wire.ModeFollowing, func() error {
				b.mode = wire.ModeState{Mode: wire.ModeCopying, Epoch: 1}
				return nil
			}
		}, "a:aa7 b:bb7 (void) omits 1"},
	} {
		t.Run(name, func(t *testing.T) {
			h, file := newHost(t), new(bytes.Buffer)
			test.change(h)
			sum, err := backup.Write(t.Context(), kvfake.New(), file, h.options())
			if err != nil {
				t.Fatal(err)
			}
			wantSections(t, file, sum, test.want)
		})
	}
}

func TestNoTenantIsOmittedSilently(t *testing.T) {
	h := newHost(t)
	h.shards[1].secondPage = func() error { return kv.ErrCorrupt }
	for _, opts := range []backup.Options{h.options(), {Users: h.options().Users}} {
		if _, err := backup.Write(t.Context(), kvfake.New(), io.Discard, opts); err == nil {
			t.Error("the backup has succeeded")
		}
	}
}

func TestLargeTenant(t *testing.T) {
	h, file, large := newHost(t), new(bytes.Buffer), strings.Repeat("x", 1<<20)
	put(t, h.shards[0], "3", large, 0)
	sum, err := backup.Write(t.Context(), kvfake.New(), file, h.options())
	if err != nil {
		t.Fatal(err)
	}
	wantSections(t, file, sum, "a:aa"+large+"7 b:bb7 omits 0")
}

func TestReplayKeepsTenants(t *testing.T) {
	ctx, h, store := t.Context(), newHost(t), kvfake.New()
	var start, history, file bytes.Buffer
	first, err1 := backup.Write(ctx, store, &start, h.options())
	put(t, store, "k", "1", 0)
	put(t, store, "k", "2", 0)
	h.tables.Tenants = h.tables.Tenants[1:]
	next, err2 := backup.Write(ctx, store, io.Discard, h.options())
	_, err3 := backup.WriteHistory(ctx, store, &history, first.Revision, next, h.options())
	replay := backup.NewReplay(t.TempDir(), backup.Target{Revision: 2})
	defer replay.Close()
	err4 := errors.Join(replay.Start("start", &start, allParts),
		replay.Continue("history", &history))
	sum, err := replay.Write(&file)
	if err = errors.Join(err1, err2, err3, err4, err); err != nil || sum.Keys != 1 {
		t.Fatal(sum, err)
	}
	wantSections(t, &file, sum.Summary, "a:aa7 b:bb7 omits 0")
	if c := sum.Coverage; len(c.Except) != 2 || !c.Except[0].At.Equal(first.Time) {
		t.Errorf("without a journal: %+v", c)
	}
}
