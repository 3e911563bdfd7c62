package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// countingHost counts the bytes of the record that are written and read.
type countingHost struct {
	*fakehost.Host
	bytes atomic.Int64
	isOld atomic.Bool
}

func (h *countingHost) Level() wire.Level {
	if h.isOld.Load() {
		return feature.Previous
	}
	return feature.Current
}

func (h *countingHost) Record(
	ctx context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	r, err := h.Host.Record(ctx, name, known)
	if known != 0 { // not a reread
		h.bytes.Add(int64(len(r.Data)))
	}
	return r, err
}

func (h *countingHost) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	h.bytes.Add(int64(len(data)))
	return h.Host.ReplaceRecord(ctx, name, version, data)
}

func (h *countingHost) AppendRecord(
	ctx context.Context, name kv.RecordName, version uint64, tail []byte,
) (uint64, error) {
	h.bytes.Add(int64(len(tail)))
	return h.Host.AppendRecord(ctx, name, version, tail)
}

// populace is a cluster of two nodes with many users, and as many roles.
type populace struct {
	testing.TB
	host  *countingHost
	nodes [2]*Keeper
}

var someKey = Permission{Key: []byte("k")}

func newPopulace(t testing.TB, users int) *populace {
	c := &populace{TB: t, host: &countingHost{Host: &fakehost.Host{Store: kvfake.New()}}}
	for i := range c.nodes {
		c.nodes[i] = NewKeeper(c.host, slog.New(slog.DiscardHandler), Policy{Sharer: newSharer()})
		t.Cleanup(c.nodes[i].Close)
	}
	c.change(func(t Tables) (Tables, error) {
		for i := range users {
			name := fmt.Sprintf("n%05d", i)
			t.Users = append(t.Users, User{Name: name, Roles: []string{name}})
			t.Roles = append(t.Roles, Role{Name: name, Permissions: []Permission{someKey}})
		}
		t.Enabled = true
		return t, nil
	})
	return c
}

// change makes changes on one node, and reads each on the other.
func (c *populace) change(changes ...Change) {
	c.Helper()
	for _, change := range changes {
		if err := c.nodes[0].Change(AsNode(c.Context()), change); err != nil {
			c.Fatal(err)
		}
		if _, _, err := c.nodes[1].State(c.Context()); err != nil {
			c.Fatal(err)
		}
	}
}

func (c *populace) isAmended() bool {
	r, _ := c.host.LocalRecord(kv.RecordAuth)
	return wholeBytes(r.Data) < len(r.Data)
}

func creation(name string) []Change {
	return []Change{
		AddUser(name, nil), AddRole(name), GrantPermission(name, someKey), GrantRole(name, name),
	}
}

func TestCostOfChangeDoesNotGrowWithRecord(t *testing.T) {
	cost := func(users int) (allocs, bytes float64) {
		synctest.Test(t, func(t *testing.T) {
			c := newPopulace(t, users)
			allocs = testing.AllocsPerRun(1, func() {
				before := c.host.bytes.Load()
				c.change(append(creation("a"), DeleteRole("a"), DeleteUser("a"))...)
				bytes = float64(c.host.bytes.Load() - before)
			})
		})
		return allocs, bytes
	}
	fewAllocs, fewBytes := cost(1000)
	if allocs, bytes := cost(10_000); allocs > 1.5*fewAllocs || bytes > 1.1*fewBytes {
		t.Errorf("1,000 users cost %v allocations and %v bytes, 10,000 cost %v and %v",
			fewAllocs, fewBytes, allocs, bytes)
	}
}

func TestAmendedRecordHasWhatChangesMake(t *testing.T) {
	suite.SkipIfQuick(t)
	synctest.Test(t, func(t *testing.T) {
		c, rng := newPopulace(t, 700), rand.New(rand.NewPCG(1, 2))
		want, rewrites := c.nodes[0].known.Load().tables, 0
		for i := range 400 {
			user, role := fmt.Sprintf("n%05d", 695+rng.IntN(9)), fmt.Sprintf("n%05d", rng.IntN(4))
			change := []Change{
				AddUser(user, nil), DeleteUser(user), AddRole(role), DeleteRole(role),
				GrantRole(user, role), PutUser(user, fmt.Appendf(nil, "%2000d", i)),
				GrantPermission(role, Permission{Key: fmt.Append(nil, i)}),
			}[rng.IntN(7)]
			next, err := change(want)
			if err != nil {
				continue
			}
			if want = next; c.nodes[i%5/4].Change(AsNode(t.Context()), change) != nil {
				t.Fatal("change", i, "has failed")
			}
			if !c.isAmended() {
				rewrites++
			}
			stored, err := ReadTables(t.Context(), c.host)
			seen := &c.nodes[i%5/4].known.Load().tables
			if err != nil || !stored.Same(&want) || !reflect.DeepEqual(stored, seen) {
				t.Fatalf("change %d is read wrongly: %v", i, err)
			}
		}
		if rewrites == 0 || rewrites > 5 {
			t.Errorf("the record was written whole %d times", rewrites)
		}
	})
}

func TestOverlappingFetchesOfTails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPopulace(t, 1000)
		k := c.nodes[1]
		before := k.known.Load()
		c.change(AddUser("a", nil))
		between := k.known.Load()
		c.change(DeleteUser("a"), AddRole("b"))
		want := k.known.Load()
		r, _ := c.host.Record(t.Context(), kv.RecordAuth, before.version)
		for _, last := range []view{*before, *between, {data: []byte("{}")}} {
			last.data = append([]byte(nil), last.data...)
			got, err := k.nextView(r, before, &last)
			if err != nil || !r.IsTail || !reflect.DeepEqual(got.record, want.record) ||
				string(got.data) != string(want.data) {
				t.Errorf("the tail after version %d is read wrongly: %v", last.version, err)
			}
		}
	})
}

func TestAmendmentsBarPreviousReleaseOnlyInLongRecords(t *testing.T) {
	for _, tc := range []struct {
		users          int
		isOld, amended bool
	}{{10, false, false}, {1000, true, false}, {1000, false, true}} {
		synctest.Test(t, func(t *testing.T) {
			c := newPopulace(t, tc.users)
			c.host.isOld.Store(tc.isOld)
			c.change(AddRole("a"))
			bars := c.host.ShardMap().System.Format >= feature.FormatAppends
			if c.isAmended() != tc.amended || bars != tc.amended {
				t.Errorf("%+v: amended %v, barred %v", tc, c.isAmended(), bars)
			}
		})
	}
}

func TestFullRecordRefusesOnlyGrowth(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPopulace(t, 1)
		c.change(AddRole(strings.Repeat("x", kv.RecordBytesMax-1000)))
		err := c.nodes[0].Change(AsNode(t.Context()), AddRole(strings.Repeat("y", 1000)))
		if !errors.Is(err, kv.ErrTooLarge) || !strings.Contains(err.Error(), "4 MiB") {
			t.Error(err)
		}
		c.change(DeleteUser("n00000"))
	})
}

func FuzzParseTables(f *testing.F) {
	const whole = `{"revision":2,"users":[{"name":"a"},{"name":"b"}],"roles":[{"name":"r"}]}`
	for _, tail := range []string{
		``, `{}`, `{"users":[{"name":"c"},null],"deleted_users":["a","x"]}`, `{"roles":[`,
	} {
		f.Add([]byte(whole + amendmentMark + tail))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		next, err := ParseTables(kv.Record{Version: 1, Data: data})
		if err != nil || !isOrdered(next.Users, userName) || !isOrdered(next.Roles, roleName) {
			return
		}
		old, _ := ParseTables(kv.Record{Version: 1, Data: []byte(whole)})
		if got, err := old.amended(old.amendmentTo(&next)); err != nil || !got.Same(&next) {
			text, _ := json.Marshal(got)
			t.Fatalf("%q becomes %s: %v", data, text, err)
		}
	})
}

func BenchmarkCreateUser(b *testing.B) {
	for _, users := range []int{1000, 5000} {
		b.Run(fmt.Sprint(users), func(b *testing.B) {
			c := newPopulace(b, users)
			for i := 0; b.Loop(); i++ {
				c.change(creation(fmt.Sprint("a", i))...)
			}
		})
	}
}
