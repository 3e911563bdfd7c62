package etcdfile

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/versions"
)

// ofEtcd is a snapshot that etcd 3.7.3 wrote, after a compaction.
func ofEtcd(t testing.TB) []byte {
	t.Helper()
	file, err := os.Open("testdata/etcd-3.7.3.snap.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	from, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(from)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// story reads a snapshot, and tells what is in it in lines.
func story(t *testing.T, file io.ReadSeeker) (Summary, string) {
	t.Helper()
	var b strings.Builder
	sum, err := Read("f", file, Sink{
		Lease: func(l *kv.Lease) error {
			fmt.Fprintf(&b, "lease of %d\n", l.Granted)
			return nil
		},
		Version: func(v *Version) error {
			if v.Deleted {
				fmt.Fprintf(&b, "%d.%d %s deleted\n", v.ModRevision, v.Place, v.Key)
				return nil
			}
			fmt.Fprintf(&b, "%d.%d %s=%s created at %d, version %d, leased %v\n", v.ModRevision,
				v.Place, v.Key, v.Value, v.CreateRevision, v.Version, v.Lease != 0)
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return sum, b.String()
}

// A snapshot that stops the writes has the last one, also if that one has overtaken its history.
func TestSnapshotHasTheLastWrite(t *testing.T) {
	for _, compacts := range []bool{false, true} {
		store := kvfake.New()
		put := func(key string) error {
			_, err := kv.Put(t.Context(), store, kv.PutRequest{Key: []byte(key)})
			return err
		}
		stop := sync.OnceValue(func() (err error) {
			if err = errors.Join(put("late"), put("last")); err == nil && compacts {
				_, err = store.Compact(t.Context(), 4)
			}
			return err
		})
		file, err := os.Create(filepath.Join(t.TempDir(), "f"))
		if err = errors.Join(err, put("early")); err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		opts := Options{Temp: versions.Temp{Dir: t.TempDir()}, StopWrites: stop}
		if _, err := Write(t.Context(), store, &auth.Tables{}, file, opts); err != nil {
			t.Fatal(err)
		}
		if sum, got := story(t, file); sum.Revision != 4 || strings.Count(got, "created") != 3 {
			t.Errorf("compacts %v: at revision %d it has\n%s", compacts, sum.Revision, got)
		}
	}
}

func TestSnapshotOfEtcd(t *testing.T) {
	sum, got := story(t, bytes.NewReader(ofEtcd(t)))
	want := `lease of 6000
2.0 a1=v1 created at 2, version 1, leased false
4.0 a3=v3 created at 4, version 1, leased false
5.0 a4=v4 created at 5, version 1, leased false
6.0 a5=v5 created at 6, version 1, leased false
7.0 a2 deleted
8.0 a3=again created at 4, version 2, leased false
9.0 leased=x created at 9, version 1, leased true
10.0 a4=new created at 5, version 2, leased false
11.0 a1 deleted
12.0 a1=back created at 12, version 1, leased false
13.0 t1=x created at 13, version 1, leased false
13.1 t2=y created at 13, version 1, leased false
13.2 a5 deleted
`
	if got != want || sum.Revision != 13 || sum.Compacted != 7 || !sum.Sealed {
		t.Errorf("%+v\n%s", sum, got)
	}
	tables := sum.Tables
	if len(tables.Users) != 2 || !tables.Users[1].Has(auth.Root) || len(tables.Roles) != 1 ||
		string(tables.Roles[0].Permissions[0].RangeEnd) != "b" || tables.Revision < 5 {
		t.Errorf("users and roles: %+v", tables)
	}
}

// TestDamagedSnapshot: what is damaged is refused, and the reason named.
func TestDamagedSnapshot(t *testing.T) {
	sound := ofEtcd(t)
	flipped := bytes.Clone(sound)
	flipped[9000] ^= 1
	for want, file := range map[string][]byte{
		"SHA-256 at its end does not match": flipped,
		"ends here, after 12000 bytes":      sound[:12000],
		"it was not copied as a whole":      sound[:len(sound)-7],
	} {
		_, err := Read("f", bytes.NewReader(file), Sink{})
		if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// written writes a snapshot of a store.
func written(t *testing.T, store kv.Store, tables *auth.Tables) *os.File {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	if _, err := Write(t.Context(), store, tables, file, Options{PageBytes: 1}); err != nil {
		t.Fatal(err)
	}
	return file
}

// busy is a store with a history: a lease, and changes of several keys in one revision.
func busy(t *testing.T) *kvfake.Store {
	t.Helper()
	store := kvfake.New()
	l, err := store.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600})
	if err != nil {
		t.Fatal(err)
	}
	put := func(key string, lease kv.LeaseID) kv.Op {
		return kv.Op{Put: &kv.PutRequest{Key: []byte(key), Value: []byte("v"), Lease: lease}}
	}
	for _, ops := range [][]kv.Op{
		{put("a", 0), put("b", l.ID)}, // 2
		{put("c", 0)},
		{put("a", 0)}, // 4
		{{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte("b"))}}, put("d", l.ID)},
		{put("b", 0)}, // 6
	} {
		if _, err := store.Txn(t.Context(), kv.TxnRequest{Success: ops}); err != nil {
			t.Fatal(err)
		}
	}
	return store
}

func TestWrittenSnapshot(t *testing.T) {
	tables := auth.Tables{
		Revision: 9, Enabled: true,
		Users: []auth.User{
			{Name: "cert"}, {Name: "root", PasswordHash: []byte("hash"), Roles: []string{"root"}},
		},
		Roles: []auth.Role{{Name: "r", Permissions: []auth.Permission{
			{Key: []byte("a"), RangeEnd: []byte("b"), Access: auth.ReadWrite},
		}}},
	}
	const since5 = `5.0 b deleted
5.1 d=v created at 5, version 1, leased true
6.0 b=v created at 6, version 1, leased false
`
	const all = `lease of 600
2.0 a=v created at 2, version 1, leased false
2.1 b=v created at 2, version 1, leased true
3.0 c=v created at 3, version 1, leased false
4.0 a=v created at 2, version 2, leased false
` + since5
	store := busy(t)
	sum, got := story(t, written(t, store, &tables))
	if got != all || sum.Revision != 6 || sum.Compacted != 0 || !sum.Sealed ||
		!reflect.DeepEqual(sum.Tables, tables) {
		t.Errorf("%+v\n%s", sum, got)
	}
	if _, err := store.Compact(t.Context(), 5); err != nil {
		t.Fatal(err)
	}
	const compacted = `lease of 600
3.0 c=v created at 3, version 1, leased false
4.0 a=v created at 2, version 2, leased false
` + since5
	if sum, got = story(t, written(t, store, &tables)); got != compacted ||
		sum.Revision != 6 || sum.Compacted != 5 {
		t.Errorf("%+v\n%s", sum, got)
	}
}

// compacting is a store that is compacted whenever somebody reads its past.
type compacting struct {
	*kvfake.Store
	t *testing.T
}

// Watch implements kv.Store.
func (s *compacting) Watch(ctx context.Context) (kv.WatchStream, error) {
	resp, err := kv.Put(ctx, s.Store, kv.PutRequest{Key: []byte("more")})
	if err == nil {
		_, err = s.Compact(ctx, resp.Revision)
	}
	if err != nil {
		s.t.Error(err)
	}
	return s.Store.Watch(ctx)
}

// TestOvertakenSnapshot: compactions that overtake a snapshot again and again cost it the
// history, and nothing else.
func TestOvertakenSnapshot(t *testing.T) {
	store := &compacting{busy(t), t}
	sum, got := story(t, written(t, store, &auth.Tables{}))
	want := `lease of 600
3.0 c=v created at 3, version 1, leased false
4.0 a=v created at 2, version 2, leased false
5.0 d=v created at 5, version 1, leased true
6.0 b=v created at 6, version 1, leased false
10.0 more= created at 7, version 4, leased false
`
	if got != want || sum.Revision != 11 || sum.Compacted != 11 {
		t.Errorf("%+v\n%s", sum, got)
	}
}

// twoFloors is a store with a shard that is compacted further than its first watch tells.
type twoFloors struct{ *kvfake.Store }

// Watch implements kv.Store.
func (s twoFloors) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := s.Store.Watch(ctx)
	return &lowFloor{WatchStream: stream}, err
}

type lowFloor struct {
	kv.WatchStream
	from kv.Revision
}

// Add implements kv.WatchStream.
func (s *lowFloor) Add(req kv.WatchRequest) (kv.WatchID, error) {
	s.from = req.From
	return s.WatchStream.Add(req)
}

// Next implements kv.WatchStream.
func (s *lowFloor) Next(ctx context.Context) (kv.WatchResponse, error) {
	if s.from < 3 {
		return kv.WatchResponse{Compacted: 3}, nil
	}
	return s.WatchStream.Next(ctx)
}

func TestHistoryBeginsAtTheHighestFloor(t *testing.T) {
	store := twoFloors{busy(t)}
	if _, err := store.Compact(t.Context(), 5); err != nil {
		t.Fatal(err)
	}
	if sum, got := story(t, written(t, store, &auth.Tables{})); sum.Compacted != 5 {
		t.Errorf("%+v\n%s", sum, got)
	}
}

// longAt is a store whose watches can't pass a revision.
type longAt struct {
	*kvfake.Store
	revision kv.Revision
}

// Watch implements kv.Store.
func (s longAt) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := s.Store.Watch(ctx)
	return longWatch{&lowFloor{WatchStream: stream}, s.revision}, err
}

type longWatch struct {
	*lowFloor
	revision kv.Revision
}

// Next implements kv.WatchStream.
func (s longWatch) Next(ctx context.Context) (kv.WatchResponse, error) {
	if s.from <= s.revision {
		return kv.WatchResponse{Compacted: s.revision + 1, TooLong: true}, nil
	}
	return s.WatchStream.Next(ctx)
}

func TestHistoryBeginsAfterTooLongRevision(t *testing.T) {
	store := busy(t)
	last := must(store.Range(t.Context(), kv.RangeRequest{})).Revision
	for _, long := range []kv.Revision{3, last} {
		sum, got := story(t, written(t, longAt{store, long}, &auth.Tables{}))
		if sum.Compacted != long+1 || sum.Revision != max(last, long+1) {
			t.Errorf("revision %v is too long: %+v\n%s", long, sum, got)
		}
	}
}

// padding is a store whose keys and values read as having other lengths.
type padding struct {
	*compacting
	keyBytes, valueBytes int
}

// Range implements kv.Store.
func (s padding) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, err := s.Store.Range(ctx, req)
	for i := range resp.KVs {
		resp.KVs[i].Key, resp.KVs[i].Value = make([]byte, s.keyBytes), make([]byte, s.valueBytes)
	}
	return resp, err
}

func TestWhatCannotBeServedIsRefused(t *testing.T) {
	key := kv.DefaultLimits.KeyBytesMax
	for sizes, want := range map[[2]int]error{
		{key, kv.ValueBytesMax}:   nil,
		{key + 1, 0}:              kv.ErrInvalid,
		{1, kv.ValueBytesMax + 1}: kv.ErrInvalid,
	} {
		store := padding{&compacting{kvfake.New(), t}, sizes[0], sizes[1]}
		if _, err := Read("f", written(t, store, &auth.Tables{}), Sink{}); !errors.Is(err, want) {
			t.Errorf("key and value of %d bytes: %v, want %v", sizes, err, want)
		}
	}
}
