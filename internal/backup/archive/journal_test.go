package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/timeline"
)

// host is a cluster with tenants, each with a user of its name. It takes a backup at its start and
// then every hostEvery.
type host struct {
	*cluster
	t      *testing.T
	dir    string
	tables auth.Tables
	last   kv.ShardID
	// unlisted is a tenant whose user is in no file.
	unlisted kv.ShardID
	// shards has a *shard for each ID.
	shards   sync.Map
	stop     func()
	shardMap atomic.Pointer[placement.Map]
}

const hostEvery = 10 * time.Minute

type shard struct {
	*kvfake.Store
	id                     kv.ShardID
	floor, reads, epoch    atomic.Int64
	isDown, isHung, isSlow atomic.Bool
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// elapse lets time pass, and all that is due by then.
func elapse(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// withHost runs a test once the first backup has the tenants a and b, each with the key old.
func withHost(t *testing.T, test func(h *host, a, b *shard)) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := &host{cluster: &cluster{Store: kvfake.New()}, t: t, dir: dir, last: kv.FirstTenant}
		h.sample(h.Store)
		a, b := h.add(auth.Tenant{Name: "a"}, "old"), h.add(auth.Tenant{Name: "b"}, "old")
		elapse(2 * clockSkewMax)
		h.start()
		defer func() { h.stop() }()
		h.mark()
		test(h, a, b)
	})
}

func (h *host) start() {
	plan := Plan{
		To: &folder{h.dir, syncFolder}, Every: hostEvery, Keep: 5 * hostEvery / 2, History: true,
	}
	h.scheduler = NewScheduler(plan, h, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(h.t.Context())
	var running sync.WaitGroup
	running.Go(func() { h.scheduler.Run(ctx) })
	h.stop = func() { cancel(); running.Wait() }
}

func (h *host) sample(s *kvfake.Store) {
	h.t.Cleanup(timeline.Record(s, func(ctx context.Context) (kv.Revision, time.Time) {
		rev, _ := timeline.Current(ctx, s)
		return rev, time.Now()
	}, slog.New(slog.DiscardHandler)))
}

// add makes a tenant with keys, in place of any of its name.
func (h *host) add(t auth.Tenant, keys ...string) *shard {
	h.last++
	s := &shard{Store: kvfake.New(), id: h.last}
	for _, key := range keys {
		h.put(s, key, 0)
	}
	h.sample(s.Store)
	h.shards.Store(s.id, s)
	t.Shard = s.id
	h.replace(t.Name, t)
	return s
}

func (h *host) replace(name string, by ...auth.Tenant) {
	old, _ := h.tables.Tenant(name)
	all := slices.DeleteFunc(h.tables.Tenants, func(t auth.Tenant) bool { return t.Name == name })
	h.tables = auth.Tables{Tenants: append(all, by...)}
	slices.SortFunc(h.tables.Tenants, func(a, b auth.Tenant) int {
		return cmp.Compare(a.Name, b.Name)
	})
	for _, t := range h.tables.Tenants {
		h.tables.Users = append(h.tables.Users, auth.User{Name: t.Name, Tenant: t.Name})
	}
	record, _ := h.LocalRecord(kv.RecordAuth)
	data := must(json.Marshal(h.tables))
	must(h.ReplaceRecord(h.t.Context(), kv.RecordAuth, record.Version, data))
	h.shards.Delete(old.Shard)
}

func (h *host) put(s kv.Store, key string, lease kv.LeaseID) {
	must(kv.Put(h.t.Context(), s, kv.PutRequest{Key: []byte(key), Lease: lease}))
}

func (h *host) grow(s kv.Store, size int) {
	must(kv.Put(h.t.Context(), s, kv.PutRequest{Key: []byte("old"), Value: make([]byte, size)}))
}

func (h *host) delete(s kv.Store, key string) {
	must(kv.Delete(h.t.Context(), s, kv.DeleteRequest{Range: kv.PointRange([]byte(key))}))
}

func (h *host) compact(s *shard) {
	now := must(timeline.Current(h.t.Context(), s))
	must(s.Compact(h.t.Context(), now))
	s.floor.Store(int64(now))
}

// claim moves the key p/1, which is the default tenant's first, into a tenant.
func (h *host) claim() *shard {
	defer h.delete(h, "p/1")
	return h.add(auth.Tenant{Name: "p", Prefix: []byte("p/"), Claimed: 2}, "p/1")
}

// mark returns a time before and after which the journal reads the tenants.
func (*host) mark() time.Time {
	elapse(journalIntervalMax + time.Second)
	defer elapse(journalIntervalMax + time.Second)
	return time.Now()
}

func (h *host) ShardMap() *placement.Map { return cmp.Or(h.shardMap.Load(), &placement.Map{}) }

// retire deletes the tenant of claim.
func (h *host) retire() {
	t, m := must(h.tables.Tenant("p")), *h.ShardMap()
	now := must(timeline.Current(h.t.Context(), h))
	m.System.Retired = m.System.Retired.With(t.Settings(0), now)
	h.shardMap.Store(&m)
	h.replace("p")
}

func (h *host) Status(ctx context.Context) (kv.Status, error) {
	st, err := h.Store.Status(ctx)
	st.Cluster, st.Storage.FreeBytes, st.Storage.ReserveBytes = us.Cluster, 8<<20, 0
	return st, err
}

func (h *host) TenantShards(ctx context.Context, _ bool) (list []kv.TenantShard, _ error) {
	for _, v := range h.shards.Range {
		s, state := v.(*shard), kv.TenantState{}
		if !s.isDown.Load() {
			rev, _ := timeline.Current(ctx, s.Store)
			leases, _ := s.Leases(ctx)
			state.Shard.Leader, state.Shard.Applied = 1, uint64(int(rev)<<8+len(leases.IDs))
			state.Compacted = kv.Revision(s.floor.Load())
		}
		list = append(list, kv.TenantShard{ID: s.id, QuotaBytes: 1000, State: state})
	}
	return list, nil
}

func (h *host) Tenant(_ context.Context, id kv.ShardID) (kv.Tenant, error) {
	if s, found := h.shards.Load(id); found {
		return s.(*shard), nil
	}
	return nil, kv.ErrTenantNotFound
}

func (s *shard) Follow(context.Context, wire.Follow) (f wire.Followed, _ error) {
	if s.reads.Add(1); s.isDown.Load() {
		return f, kv.ErrNoLeader
	}
	if s.isSlow.Load() {
		<-time.After(5 * time.Second)
	}
	f.Epoch = uint64(s.epoch.Load())
	return f, nil
}

func (s *shard) Watch(ctx context.Context) (kv.WatchStream, error) {
	if s.isHung.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return s.Store.Watch(ctx)
}

// want checks the backup as of a time: the keys and leases of each tenant, and what is inexact.
func (h *host) want(at time.Time, want string) {
	h.t.Helper()
	past := must(FindPast(h.t.Context(), h.dir))
	past.Until = at
	h.wantFrom(past, must(past.At(h.t.Context(), at)).Revision, want)
}

func (h *host) wantFrom(past Past, rev kv.Revision, want string) {
	h.t.Helper()
	var file bytes.Buffer
	var got []string
	made := must(past.Write(h.t.Context(), &file, rev, h.dir))
	add := func(a ...any) error { got = append(got, fmt.Sprint(a...)); return nil }
	sink := backup.Sink{
		Key:   func(k *kv.KeyValue) error { return add(string(k.Key)) },
		Lease: func(l *kv.Lease) error { return add(int64(l.ID), "=", l.Granted, "s") },
		Users: func(t *auth.Tables) error {
			withUsers := slices.DeleteFunc(slices.Clone(t.Tenants), func(t auth.Tenant) bool {
				return t.Shard == h.unlisted
			})
			if !slices.EqualFunc(t.Users, withUsers, func(u auth.User, t auth.Tenant) bool {
				return u.Tenant == t.Name
			}) {
				h.t.Errorf("the users are not those of the tenants: %+v", t)
			}
			return nil
		},
	}
	sink.Tenant = func(t backup.Tenant) backup.Sink { got = append(got, t.Name+":"); return sink }
	if sum := must(backup.Read("file", &file, sink)); sum.Tenants != made.Tenants {
		h.t.Errorf("wrote %+v, read %+v", made.Tenants, sum.Tenants)
	}
	for _, t := range made.Coverage.Except {
		how := "earlier"
		if t.Lost {
			how = "lost"
		} else if t.At.After(made.Coverage.At) {
			how = "later"
		}
		got = append(got, "("+t.Name, how+")")
	}
	if !made.Coverage.UsersAt.IsZero() {
		got = append(got, "(users earlier)")
	}
	if made.Coverage.Damage != "" {
		got = append(got, "(damage)")
	}
	if got := strings.Join(got, " "); got != want {
		h.t.Errorf("got  %s\nwant %s", got, want)
	}
}

func (h *host) journals() []string { return must(filepath.Glob(h.dir + "/*" + journalSuffix)) }

func TestTenantsAtAPointInTime(t *testing.T) {
	withHost(t, func(h *host, a, b *shard) {
		states := map[time.Time]string{}
		h.put(h, "p/1", 0)
		must(a.LeaseGrant(h.t.Context(), kv.LeaseGrantRequest{ID: 7, TTL: 7000}))
		must(a.LeaseGrant(h.t.Context(), kv.LeaseGrantRequest{ID: 8, TTL: 8000}))
		h.put(a, "leased", 7)
		h.put(b, "new", 0)
		first := h.mark()
		states[first] = "p/1 a: leased old 7=7000s 8=8000s b: new old"
		must(a.LeaseRevoke(h.t.Context(), 7))
		must(a.LeaseRevoke(h.t.Context(), 8))
		h.compact(b)
		h.put(h.add(auth.Tenant{Name: "c"}), "created", 0)
		states[h.mark()] = "p/1 a: old b: new old c: created"
		h.put(h.claim(), "p/2", 0)
		h.add(auth.Tenant{Name: "b", ID: kv.TenantID(b.id)}, "restored")
		states[h.mark()] = "a: old c: created p: p/1 p/2 b: restored"
		h.replace("c")
		h.replace("p")
		h.put(h, "p/3", 0)
		states[h.mark()] = "p/3 a: old b: restored"
		elapse(hostEvery)
		h.delete(a, "old") // the default tenant is idle from here on
		states[h.mark()] = "p/3 a: b: restored"
		elapse(hostEvery)
		for at, want := range states {
			h.want(at, want)
		}
		h.want(time.Now(), "p/3 a: b: restored (a earlier) (b earlier) (users earlier)")

		// The name of a backup chooses its cluster.
		files := must(h.scheduler.plan.To.List(h.t.Context()))
		must(0, os.WriteFile(filepath.Join(h.dir, NameOf(Owner{1, 1}, first, 1)), nil, 0o600))
		past := must(FindPast(h.t.Context(), filepath.Join(h.dir, files[2].Name)))
		past.Until, past.Tenant = first, "b"
		h.wantFrom(past, 2, "new old")
		past.Tenant = "c"
		_, err := past.Write(h.t.Context(), io.Discard, 2, h.dir)
		if !errors.Is(err, kv.ErrInvalid) {
			h.t.Errorf("a tenant before it was created: %v", err)
		}
	})
}

func TestTenantsAtARevision(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		for _, key := range []string{"1", "2"} {
			h.put(h, key, 0)
			h.mark()
			h.put(a, key, 0)
			h.mark()
		}
		elapse(hostEvery)
		h.wantFrom(must(FindPast(h.t.Context(), h.dir)), 2, "1 a: 1 old b: old")
	})
}

// A node that begins late reads what the tenants still have. A restore names the rest.
func TestJournalAfterARestart(t *testing.T) {
	withHost(t, func(h *host, a, b *shard) {
		h.stop()
		h.put(h, "p/1", 0)
		h.put(a, "new", 0)
		h.put(b, "new", 0)
		before := h.mark()
		h.put(h.claim(), "p/2", 0)
		h.add(auth.Tenant{Name: "b"}, "another")
		c := h.add(auth.Tenant{Name: "c"}, "1")
		after := h.mark()
		h.put(c, "2", 0)
		h.compact(c)
		h.start()
		elapse(hostEvery)
		h.want(before, "p/1 a: new old b: old (b earlier) (users earlier)")
		h.want(after, "a: new old p: p/1 p/2 b: another c: 1 2 (c later) (users earlier)")

		for _, name := range h.journals() { // as of release 0.3.0
			must(0, os.Remove(name))
		}
		past := must(FindPast(h.t.Context(), h.dir))
		past.files, past.Until = past.files[:1], after
		h.wantFrom(past, 3,
			"a: old (a earlier) (b lost) (c lost) (p lost) (users earlier)")
	})
}

// What only the first node has read outlasts its job, and goes with its backup.
func TestPartialJournal(t *testing.T) {
	suite.SkipIfQuick(t)
	for name, interrupt := range map[string]func(*host){
		"two restarts": func(h *host) {
			for range 2 {
				h.stop()
				h.start()
				h.mark()
			}
			elapse(hostEvery)
		},
		"another node takes over": func(h *host) {
			other := answer(2, false, &kv.BackupStatus{Running: true})
			h.other.Store(&other)
			elapse(hostEvery)
			next := NewScheduler(h.scheduler.plan, h, h.scheduler.log)
			next.ensureJournal(h.t.Context(), us)
			must(0, next.make(h.t.Context(), us, 0))
			next.journal.Swap(nil).close()
			h.other.Store(new(answer(2, false, next.Status())))
			elapse(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHost(t, func(h *host, a, _ *shard) {
				h.put(h, "p/1", 0)
				h.put(h.claim(), "p/2", 0)
				must(a.LeaseGrant(h.t.Context(), kv.LeaseGrantRequest{ID: 7, TTL: 7000}))
				h.put(a, "leased", 7)
				at := h.mark()
				must(a.LeaseRevoke(h.t.Context(), 7))
				h.replace("p")
				interrupt(h)
				h.want(at, "a: leased old 7=7000s b: old p: p/1 p/2")
				elapse(4 * hostEvery)
				if left := must(filepath.Glob(h.dir + "/*" + partialSuffix)); len(left) > 0 {
					h.t.Errorf("retention has left %v", left)
				}
			})
		})
	}
}

func TestTimeAfterAPartialJournal(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		h.put(a, "new", 0)
		h.add(auth.Tenant{Name: "p", Prefix: []byte("p/")})
		h.mark()
		h.stop()
		at := h.mark()
		h.delete(a, "new")
		h.compact(a)
		h.start()
		elapse(hostEvery)
		h.want(at, "a: new old b: old p: (users earlier)")

		var file bytes.Buffer
		past := must(FindPast(h.t.Context(), h.dir))
		past.Until = at
		must(past.Write(h.t.Context(), &file, 1, h.dir))
		must(backup.Read("file", &file, backup.Sink{Users: func(all *auth.Tables) error {
			if must(all.Tenant("p")).Claimed == 0 {
				h.t.Error("the default tenant would keep older keys under the new prefix")
			}
			return nil
		}}))
	})
}

func TestNameReusedWhileNoNodeRecords(t *testing.T) {
	withHost(t, func(h *host, _, _ *shard) {
		h.stop()
		a, b := h.add(auth.Tenant{Name: "a"}, "1"), h.add(auth.Tenant{Name: "b"}, "1")
		at := h.mark()
		h.add(auth.Tenant{Name: "a", ID: kv.TenantID(a.id)}, "restored")
		h.put(b, "2", 0)
		h.compact(b)
		h.start()
		elapse(hostEvery)
		h.want(at, "b: 1 2 (a lost) (b later) (users earlier)")
	})
}

func TestTenantDespiteDamageToOtherFiles(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		elapse(hostEvery)
		h.put(h, "new", 0)
		h.put(a, "new", 0)
		at := h.mark()
		elapse(hostEvery)
		past := must(FindPast(h.t.Context(), h.dir))
		must(0, os.Truncate(h.journals()[0], 9))
		must(0, os.Truncate(filepath.Join(h.dir, historyName(past.files[1].Name)), 9))
		past.Until, past.Tenant = at, "a"
		h.wantFrom(past, must(past.At(h.t.Context(), at)).Revision, "new old")

		must(0, os.Truncate(h.journals()[1], 9))
		if _, err := past.Write(h.t.Context(), io.Discard, 1, h.dir); err == nil {
			h.t.Error("the damage to its own journal is not reported")
		}
	})
}

func TestNoTenantSpoilsTheJournal(t *testing.T) {
	suite.SkipIfQuick(t)
	for name, spoil := range map[string]func(*host, *shard){
		"no quorum": func(_ *host, a *shard) { a.isDown.Store(true) },
		"hangs":     func(_ *host, a *shard) { a.isHung.Store(true) },
		"floods":    func(h *host, a *shard) { h.grow(a, 1<<20) },
		"keeps compacting": func(h *host, a *shard) {
			for range 10 {
				h.grow(a, 65<<10)
				h.compact(a)
				h.mark()
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withHost(t, func(h *host, a, b *shard) {
				spoil(h, a)
				h.put(a, "new", 0)
				h.put(b, "new", 0)
				at := h.mark()
				elapse(hostEvery + 2*time.Minute)
				h.want(at, "a: old b: new old (a earlier)")
			})
		})
	}
}

// After a gap, the journal goes on with all keys of the tenant.
func TestGapInAJournal(t *testing.T) {
	withHost(t, func(h *host, a, b *shard) {
		for _, s := range []*shard{a, b} {
			s.isDown.Store(true)
			h.delete(s, "old")
		}
		during := h.mark()
		h.put(a, "new", 0)
		h.put(b, "new", 0)
		h.compact(a)
		b.epoch.Add(1)
		a.isDown.Store(false)
		b.isDown.Store(false)
		after := h.mark()
		elapse(hostEvery)
		h.want(during, "a: old b: old (a earlier) (b earlier)")
		h.want(after, "a: new b: new")
	})
}

func TestFirstTenantWithoutAJournal(t *testing.T) {
	withHost(t, func(h *host, _, _ *shard) {
		h.replace("a")
		h.replace("b")
		elapse(hostEvery)
		h.add(auth.Tenant{Name: "c"}, "new")
		at := h.mark()
		elapse(hostEvery)
		h.want(at, "c: new")
		must(0, os.Remove(h.journals()[1]))
		h.want(at, "(users earlier)")
	})
}

func TestTenantThatABackupOmits(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		a.isDown.Store(true)
		elapse(hostEvery + time.Minute)
		down := h.mark()
		elapse(hostEvery)
		a.isDown.Store(false)
		up := h.mark()
		h.want(down, "b: old (a lost)")
		elapse(hostEvery)
		h.want(up, "a: old b: old")
	})
}

// The backup has a write that is later than its beginning.
func TestTimeDuringABackup(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		for a.isSlow.Store(true); !h.scheduler.Status().Running; {
			elapse(time.Second)
		}
		elapse(time.Second)
		at := time.Now()
		elapse(time.Second)
		h.put(a, "late", 0)
		elapse(hostEvery + time.Minute)
		h.want(at, "a: old b: old")
	})
}

func TestJournalsOfIdleTenants(t *testing.T) {
	withHost(t, func(h *host, a, _ *shard) {
		before := a.reads.Load()
		elapse(4 * hostEvery)
		// By each backup, and at both ends of each journal.
		if reads := a.reads.Load() - before; reads != 4*3 {
			h.t.Errorf("%d reads", reads)
		}
		files := must(h.scheduler.plan.To.List(h.t.Context()))
		if len(files) != 3 || len(h.journals()) != 2 ||
			!files[0].HasJournal || files[2].HasJournal {
			h.t.Errorf("retention has left %v and %v", files, h.journals())
		}
		file := must(os.ReadFile(h.journals()[0]))
		if _, err := backup.Read("f", bytes.NewReader(file), backup.Sink{}); err == nil {
			h.t.Error("a journal is read as a backup")
		}
		if bytes.Contains(file, []byte("has_base")) {
			h.t.Error("the journal repeats the keys of the backup")
		}
	})
}
