package etcdapi

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// smallPages is a store whose pages have a few keys.
type smallPages struct {
	*kvfake.Store
	pages, values int
	// before, unless nil, is called before each page.
	before func()
}

func (s *smallPages) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if s.pages++; s.before != nil {
		s.before()
	}
	req.BytesMax = 50
	resp, err := s.Store.Range(ctx, req)
	if !req.KeysOnly {
		s.values += len(resp.KVs)
	}
	return resp, err
}

// newSmallPages has 100 keys, of which no two have the same revisions or value.
func newSmallPages(t *testing.T, rng *rand.Rand, valueBytes int) *smallPages {
	s := &smallPages{Store: kvfake.New()}
	values := rng.Perm(100)
	for range 2 {
		for _, i := range rng.Perm(100) {
			put := kv.PutRequest{
				Key:   fmt.Appendf(nil, "k%02d", i),
				Value: fmt.Appendf(nil, "%0*d", valueBytes, values[i]),
			}
			if _, err := kv.Put(t.Context(), s, put); err != nil {
				t.Fatal(err)
			}
		}
	}
	return s
}

// selected returns the response to r, which must be as if all keys were read at once.
func selected(t *testing.T, api *API, store *smallPages, r *pb.RangeRequest) kv.RangeResponse {
	t.Helper()
	r.Key, r.RangeEnd = []byte("k"), []byte("l")
	req := rangeRequest(r)
	want, _ := store.Store.Range(t.Context(), req)
	applyRangeOptions(r, &want)
	reply, err := (&kvServer{api: api}).get(t.Context(), r)
	if err != nil {
		t.Fatalf("%v: %v", r, err)
	}
	got := reply.(*rangeReply).read
	if got.Count != want.Count || got.More != want.More || got.Revision != want.Revision ||
		len(got.KVs)+len(want.KVs) > 0 && !reflect.DeepEqual(got.KVs, want.KVs) {
		t.Fatalf("%v:\ngot  %+v\nwant %+v", r, got, want)
	}
	return got
}

func TestSelectionNeedsNoMemoryForTheRange(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	store := newSmallPages(t, rng, 3)
	api := New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(1)})
	targets := []pb.RangeRequest_SortTarget{
		pb.RangeRequest_KEY, pb.RangeRequest_CREATE, pb.RangeRequest_MOD, pb.RangeRequest_VALUE,
	}
	for range 1000 {
		r := &pb.RangeRequest{
			Limit: rng.Int64N(4) * rng.Int64N(40), KeysOnly: rng.IntN(2) == 0,
			SortTarget:        targets[rng.IntN(len(targets))],
			SortOrder:         pb.RangeRequest_SortOrder(rng.IntN(3)),
			MinModRevision:    rng.Int64N(2) * rng.Int64N(220),
			MaxCreateRevision: rng.Int64N(2) * rng.Int64N(120),
			Revision:          rng.Int64N(2) * rng.Int64N(200),
		}
		if selects(r) {
			selected(t, api, store, r)
		}
	}
	store.pages = 0
	selected(t, api, store, &pb.RangeRequest{Limit: 1, MinModRevision: 1})
	if store.pages != 2 {
		t.Errorf("%d requests for the first key and the count", store.pages)
	}
}

func TestLargeSelectionReservesMemory(t *testing.T) {
	store := newSmallPages(t, rand.New(rand.NewPCG(1, 2)), selectionBytesMax/50)
	r := &pb.RangeRequest{MinModRevision: 1}
	selected(t, New(Options{Store: store, Maintainer: store}), store, r)
	tight := New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(selectionBytesMax)})
	if _, err := (&kvServer{api: tight}).get(t.Context(), r); err == nil {
		t.Error("the response takes more memory than there is for it")
	}
}

// The revision of the first page is compacted before the third is read.
func TestSelectionStartsOverAfterCompaction(t *testing.T) {
	store := newSmallPages(t, rand.New(rand.NewPCG(1, 2)), 3)
	server := &kvServer{api: New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(1)})}
	var last kv.Revision
	store.before = func() {
		if store.pages != 3 {
			return
		}
		put, err := kv.Put(t.Context(), store.Store, kv.PutRequest{Key: []byte("k00")})
		if err == nil {
			last = put.Revision
			_, err = store.Compact(t.Context(), last)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	r := &pb.RangeRequest{
		Key: []byte("k"), RangeEnd: []byte("l"), Limit: 1,
		SortTarget: pb.RangeRequest_MOD, SortOrder: pb.RangeRequest_DESCEND,
	}
	reply, err := server.get(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	got := reply.(*rangeReply).read
	if got.Revision != last || got.Count != 100 || got.KVs[0].ModRevision != last {
		t.Errorf("%+v, want the put at %v", got, last)
	}

	store.pages, r.Revision = 0, int64(last)
	if _, err := server.get(t.Context(), r); err == nil || store.pages != 3 {
		t.Errorf("at a revision that the client has named: %v after %d pages", err, store.pages)
	}
}

func TestSmallSelectionReadsFewValues(t *testing.T) {
	store := newSmallPages(t, rand.New(rand.NewPCG(1, 2)), 100)
	api := New(Options{Store: store, Maintainer: store})
	selected(t, api, store, &pb.RangeRequest{
		Limit: 1, SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_ASCEND,
	})
	if store.values > 3 {
		t.Errorf("%d values are read; want that of the first page, and of the best two",
			store.values)
	}
}
