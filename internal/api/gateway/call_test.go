package gateway_test

import (
	"bytes"
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	listAll  = `{"key":"AA==","range_end":"AA=="}`
	listKeys = 10
)

var listValue = bytes.Repeat([]byte("0123456789"), 5000)

func putList(t *testing.T, store kv.Store) {
	for i := range byte(listKeys) {
		put := kv.PutRequest{Key: []byte{'a' + i}, Value: listValue}
		if _, err := kv.Put(t.Context(), store, put); err != nil {
			t.Fatal(err)
		}
	}
}

func expectList(t *testing.T, text string) {
	var list pb.RangeResponse
	if err := protojson.Unmarshal([]byte(text), &list); err != nil || len(list.Kvs) != listKeys {
		t.Fatalf("%d keys, %v", len(list.Kvs), err)
	}
	for _, pair := range list.Kvs {
		if !bytes.Equal(pair.Value, listValue) {
			t.Errorf("%s has another value", pair.Key)
		}
	}
}

// hookedRecorder calls a function before each write, and records the deadlines for writing.
type hookedRecorder struct {
	*httptest.ResponseRecorder
	beforeWrite func(bytes int)
	deadlines   chan time.Time
}

func (r hookedRecorder) Write(b []byte) (int, error) {
	r.beforeWrite(len(b))
	return r.ResponseRecorder.Write(b)
}

func (r hookedRecorder) SetWriteDeadline(at time.Time) error {
	r.deadlines <- at
	return nil
}

func TestListIsCountedAndWrittenInParts(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{RequestTimeout: time.Second})
	store, g := newGatewayWith(t, ledger)
	putList(t, store)
	answer := hookedRecorder{ResponseRecorder: httptest.NewRecorder(), beforeWrite: func(n int) {
		var held kv.Holder
		for _, h := range ledger.Holders() {
			held.Add(h)
		}
		if n > 128<<10 || held.AnswerBytes < int64(listKeys*len(listValue)) {
			t.Errorf("a write of %d bytes, with %d in the ledger", n, held.AnswerBytes)
		}
	}}
	ctx := admission.WithAccount(t.Context(), ledger.Of(admission.UserName("ann")))
	g.ServeHTTP(answer,
		httptest.NewRequestWithContext(ctx, "POST", "/v3/kv/range", strings.NewReader(listAll)))
	expectList(t, answer.Body.String())
	expect(t, answer.Header().Get("Grpc-Metadata-Content-Type"), "application/grpc")
}

// A call that ends gives back its memory, so its client must not keep the response for long.
func TestUnreadResponseOfAnEndedCallHasADeadline(t *testing.T) {
	store, g := newGateway(t)
	putList(t, store)
	for path, body := range map[string]string{
		"/v3/kv/range": listAll, "/v3/watch": `{"create_request":{"key":"YQ=="}}`,
	} {
		ctx, cancel := context.WithCancel(t.Context())
		answer := hookedRecorder{httptest.NewRecorder(), nil, make(chan time.Time, 1)}
		answer.beforeWrite = func(int) {
			if ctx.Err() == nil {
				for cancel(); (<-answer.deadlines).IsZero(); {
				}
			}
		}
		g.ServeHTTP(answer,
			httptest.NewRequestWithContext(ctx, "POST", path, strings.NewReader(body)))
		cancel()
	}
}

// A line that takes several frames is still one message.
func TestListOverAWebsocket(t *testing.T) {
	s := newStage(t)
	putList(t, s.store)
	conn := s.dial(t, "/v3/watch")
	say(t, conn, `{"create_request":{"key":"AA==","range_end":"AA==","prev_kv":true}}`)
	hear(t, conn)
	all := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PrefixRange(nil)}}
	if _, err := s.store.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{all}}); err != nil {
		t.Fatal(err)
	}
	var events pb.WatchResponse
	text := strings.TrimSuffix(strings.TrimPrefix(hear(t, conn), `{"result":`), "}")
	if err := protojson.Unmarshal([]byte(text), &events); err != nil ||
		len(events.Events) != listKeys {
		t.Fatalf("%d events, %v", len(events.Events), err)
	}
	say(t, conn, `{"cancel_request":{}}`)
	expect(t, hear(t, conn), `{"result":{`+header+`12","raft_term":"1"},"canceled":true}}`)
}
