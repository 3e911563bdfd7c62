package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// rangesOnly refuses all transactions but plain deletes. It returns one key a page, and changes the
// key c after each.
type rangesOnly struct {
	*kvfake.Store
	refusal error
}

func (s rangesOnly) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if req.DeletesRange() {
		return s.Store.Txn(ctx, req)
	}
	if errors.Is(s.refusal, kv.ErrTimeout) {
		<-ctx.Done()
	}
	return kv.TxnResponse{}, s.refusal
}

func (s rangesOnly) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if !req.Serializable && !errors.Is(s.refusal, kv.ErrTooLarge) {
		return kv.RangeResponse{}, s.refusal
	}
	req.BytesMax = 1
	resp, err := s.Store.Range(ctx, req)
	_, putErr := kv.Put(ctx, s.Store, kv.PutRequest{Key: []byte("c")})
	return resp, errors.Join(err, putErr)
}

// TestTxnByRanges: a transaction that only reads gets the answer that the store would have given.
func TestTxnByRanges(t *testing.T) {
	const (
		all    = `key:"a" range_end:"z" `
		stale  = `success:{request_range:{` + all + `serializable:true}} `
		orElse = `failure:{request_range:{key:"c" serializable:true}} `
	)
	for _, c := range []struct {
		refusal error
		served  bool
		request string
	}{
		{kv.ErrTimeout, true, `compare:{` + all + `version:1} ` + stale + orElse},
		{kv.ErrNoLeader, true, `compare:{` + all + `target:VALUE value:"a"} ` + stale + orElse},
		{kv.ErrNoLeader, true, `compare:{key:"none" version:1} ` + stale + orElse},
		{kv.ErrNoLeader, false, stale + `failure:{request_range:{key:"a"}}`},
		{kv.ErrNoLeader, false, `compare:{key:"a"}`},
		{kv.ErrTooLarge, true, `success:{request_txn:{compare:{key:"a"} ` + stale + orElse + `}}`},
		{kv.ErrTooLarge, true, `success:{request_range:{` + all + `limit:2 sort_order:DESCEND}}`},
		{kv.ErrTooLarge, true, `success:{request_range:{` + all + `limit:1 min_mod_revision:3}}`},
		{kv.ErrTooLarge, true, `success:{request_range:{` + all + `revision:3 count_only:true}}`},
		{kv.ErrTooLarge, false, stale + `failure:{request_put:{key:"a"}}`},
	} {
		synctest.Test(t, func(t *testing.T) {
			store, r := kvfake.New(), new(pb.TxnRequest)
			if err := prototext.Unmarshal([]byte(c.request), r); err != nil {
				t.Fatal(err)
			}
			for key := range bytes.FieldsSeq([]byte("a b c")) {
				_, err := kv.Put(t.Context(), store, kv.PutRequest{Key: key, Value: key})
				if err != nil {
					t.Fatal(err)
				}
			}
			ask := func(s kv.Store) (reply, error) {
				server := kvServer{api: New(Options{Store: s, Maintainer: store})}
				return server.txn(t.Context(), r)
			}
			want, err := ask(store)
			if err != nil {
				t.Fatal(err)
			}
			switch got, err := ask(rangesOnly{store, c.refusal}); {
			case (err == nil) != c.served:
				t.Errorf("%s: %v", c.request, err)
			case c.served && !bytes.Equal(got.append(nil), want.append(nil)):
				t.Errorf("%s: got %+v, want %+v", c.request, got, want)
			}
		})
	}
}

// TestDeleteThenRead: a delete returns the very versions that it has deleted, or deletes nothing.
func TestDeleteThenRead(t *testing.T) {
	store := rangesOnly{kvfake.New(), kv.ErrTooLarge}
	if _, err := kv.Put(t.Context(), store.Store, kv.PutRequest{Key: []byte("a")}); err != nil {
		t.Fatal(err)
	}
	remove := func(memory int64) (reply, error) {
		s := kvServer{api: New(Options{Store: store, Maintainer: store, Ledger: LedgerOf(memory)})}
		r := &pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), PrevKv: true}
		return s.delete(t.Context(), r)
	}
	if _, err := remove(1); err == nil {
		t.Error("deleted without memory for the response")
	}
	got, err := remove(1 << 20)
	if err != nil {
		t.Fatal(err)
	}
	// Three pages were measured before the delete.
	d := got.(*deleteReply).deleted
	if d.Deleted != 2 || len(d.Prev) != 2 || d.Prev[1].Version != 3 {
		t.Errorf("got %+v", d)
	}
}
