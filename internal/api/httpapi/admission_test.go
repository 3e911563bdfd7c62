package httpapi_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// stuck is a store without a leader: writes wait forever.
type stuck struct{ answering }

func (s stuck) Txn(ctx context.Context, _ kv.TxnRequest) (kv.TxnResponse, error) {
	<-ctx.Done()
	return kv.TxnResponse{}, kv.ErrTimeout
}

func (s stuck) LeaseKeepAlive(context.Context, kv.LeaseID) (kv.Lease, error) {
	return kv.Lease{ID: 1, TTL: 5, Granted: 5}, nil
}

// unreadBody fails the test if it is read.
type unreadBody struct{ t *testing.T }

func (b unreadBody) Read([]byte) (int, error) {
	b.t.Error("the body of a request that is refused is read")
	return 0, nil
}

// TestTooManyRequests: once the limit of waiting writes is reached, the next one is
// refused at its header, and other requests continue.
func TestTooManyRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		api := httpapi.New(stuck{}, httpapi.Options{})
		ask := func(method, path string, body int64) *http.Response {
			r := httptest.NewRequestWithContext(t.Context(), method, path, nil)
			if body > 0 {
				r = httptest.NewRequestWithContext(t.Context(), method, path, unreadBody{t})
				r.ContentLength = body
			}
			w := httptest.NewRecorder()
			api.ServeHTTP(w, r)
			return w.Result()
		}
		var waiting sync.WaitGroup
		for range admission.RequestBounds.Default {
			waiting.Go(func() {
				if got := ask("PUT", "/v1/kv/a", 0).StatusCode; got != http.StatusGatewayTimeout {
					t.Errorf("a request that was let in ended with %d", got)
				}
			})
		}
		synctest.Wait()
		for _, test := range []struct {
			method, path string
			body         int64
			code         int
		}{
			{"PUT", "/v1/kv/a", 100, 429},
			{"POST", "/v1/txn", 100, 429},
			{"DELETE", "/v1/kv?prefix=a", 0, 429},
			{"POST", "/v1/leases", 100, 429},
			{"POST", "/write/a/b", 0, 429},
			{"GET", "/v1/kv/a", 0, 200},
			{"GET", "/v1/kv?prefix=a", 0, 200},
			{"GET", "/v1/status", 0, 200},
			{"POST", "/v1/leases/1/keepalive", 0, 200},
		} {
			got := ask(test.method, test.path, test.body)
			if got.StatusCode != test.code {
				t.Errorf("%s %s: %s", test.method, test.path, got.Status)
			}
			if test.code == 429 && got.Header.Get("Retry-After") != "1" {
				t.Errorf("%s %s: headers %v", test.method, test.path, got.Header)
			}
		}
		waiting.Wait()
		ended := ask("PUT", "/v1/kv/a", 0) // there is room again
		if ended.StatusCode != http.StatusGatewayTimeout {
			t.Errorf("after all ended: %s", ended.Status)
		}
	})
}

// TestLargeBodies: requests count with the size of their body. Without a length they
// count with the largest allowed size.
func TestLargeBodies(t *testing.T) {
	const size = 1 << 20
	value := strings.Repeat("v", size)
	for _, said := range []bool{true, false} {
		counted := int64(size)
		if !said {
			counted = int64(kv.DefaultLimits.RequestBytesMax)
		}
		synctest.Test(t, func(t *testing.T) {
			api := httpapi.New(stuck{}, httpapi.Options{})
			codes := make(chan int, 100)
			var asking sync.WaitGroup
			for range cap(codes) {
				asking.Go(func() {
					r := httptest.NewRequestWithContext(t.Context(), "PUT", "/v1/kv/a",
						strings.NewReader(value))
					if !said {
						r.ContentLength = -1
					}
					w := httptest.NewRecorder()
					api.ServeHTTP(w, r)
					codes <- w.Code
				})
			}
			asking.Wait()
			refused := 0
			for range cap(codes) {
				if <-codes == http.StatusTooManyRequests {
					refused++
				}
			}
			most := int(admission.WriteBytes.Default/counted) + 1
			if let := cap(codes) - refused; let < most-1 || let > most {
				t.Errorf("%d of 1 MiB each were let in, want %d", let, most)
			}
		})
	}
}

// TestChunkedBodiesAtTheHighestLimit: only a body that proves long counts with that limit.
func TestChunkedBodiesAtTheHighestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := kv.DefaultLimits
		limits.RequestBytesMax = kv.ValueBytesMax
		api := httpapi.New(stuck{}, httpapi.Options{Limits: limits})
		var asking sync.WaitGroup
		put := func(size, want int) {
			asking.Go(func() {
				r := httptest.NewRequestWithContext(t.Context(), "PUT", "/v1/kv/a",
					strings.NewReader(strings.Repeat("v", size)))
				r.ContentLength = -1
				w := httptest.NewRecorder()
				if api.ServeHTTP(w, r); w.Code != want {
					t.Errorf("%d bytes: status %d, want %d", size, w.Code, want)
				}
			})
			synctest.Wait()
		}
		for range 2 {
			put(1, http.StatusGatewayTimeout)
			put(2<<20, http.StatusGatewayTimeout)
			put(1, http.StatusTooManyRequests)
			asking.Wait()
		}
	})
}

// takingTurns is a store that lets ranges wait for room, as a node does.
type takingTurns struct {
	answering
	shard *admission.Limiter
}

func (s takingTurns) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if !admission.Waits(ctx, &req) || !s.shard.Wait(ctx, 2, func() {}) {
		return kv.RangeResponse{}, kv.ErrTooManyRequests
	}
	return s.answering.Range(ctx, req)
}

func TestListsWaitForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const busy = time.Second / 2
		shard := admission.New(admission.ReadBytes, time.Second, time.Now)
		api := httpapi.New(takingTurns{shard: shard}, httpapi.Options{})
		for _, accept := range []string{kvjson.JSONType, kvjson.NDJSONType} {
			shard.Charge(admission.ReadBytes.Max)
			time.AfterFunc(busy, func() { shard.Release(admission.ReadBytes.Max, true) })
			r := httptest.NewRequestWithContext(t.Context(), "GET", "/v1/kv?prefix=a", nil)
			r.Header.Set("Accept", accept)
			w, began := httptest.NewRecorder(), time.Now()
			if api.ServeHTTP(w, r); w.Code != http.StatusOK || time.Since(began) != busy {
				t.Errorf("a list as %s: %d after %v", accept, w.Code, time.Since(began))
			}
		}
	})
}

// nestedGets returns a transaction of n transactions with 50 gets each.
func nestedGets(n int) string {
	then := func(op string, n int) string {
		return `{"then":[` + strings.Repeat(op+",", n-1) + op + `]}`
	}
	return then(`{"txn":`+then(`{"get":{"key":"[a,\"]"}}`, 50)+`}`, n)
}

// TestTransactionsAreCountedBeforeDecoding: the bodies that are refused end in garbage, which
// decoding would report.
func TestTransactionsAreCountedBeforeDecoding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := admission.NewLedger(admission.Config{})
		ledger.SetSize(admission.Transactions, 1<<20)
		api := httpapi.New(stuck{}, httpapi.Options{Ledger: ledger})
		const timeout = 5 * time.Second // of each call of the store
		var asking sync.WaitGroup
		for _, c := range []struct {
			body, want string
			after      time.Duration
		}{
			{nestedGets(15), "timeout", timeout},
			{nestedGets(15), "timeout", 2 * timeout},
			{`{"then":[{"get":{"key":"a"}}]}`, "timeout", timeout},
			{nestedGets(30) + "?", "it has 1530 compares and operations", 0},
			{`{"compare":[` + strings.Repeat("0,", 5000), "longer than max-txn-ops", 0},
			{"\xff\xfe[\x00\"\x00\x22\x22\"\x00" + strings.Repeat(",\x00", 5000), "max-txn-ops", 0},
		} {
			asking.Go(func() {
				began := time.Now()
				got := do(api, "POST", "/v1/txn", c.body).Body.String()
				if !strings.Contains(got, c.want) || time.Since(began) != c.after {
					t.Errorf("%.40q: after %v: %s", c.body, time.Since(began), got)
				}
			})
			synctest.Wait()
		}
		asking.Wait()
		if held := ledger.Holders(); len(held) > 0 {
			t.Errorf("afterwards: %+v", held)
		}
	})
}

// A transaction in JSON may be several times as long as the limit of a request.
func TestLongTransactionCountsWithItsBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ledger := admission.NewLedger(admission.Config{})
		api := httpapi.New(stuck{}, httpapi.Options{Ledger: ledger})
		body := "{}" + strings.Repeat(" ", 2<<20)
		var asking sync.WaitGroup
		asking.Go(func() { do(api, "POST", "/v1/txn", body) })
		synctest.Wait()
		_, writes := ledger.PortLimiters()
		if _, bytes := writes.Live(); bytes != int64(len(body)) {
			t.Errorf("the port counts %d bytes of %d", bytes, len(body))
		}
		asking.Wait()
	})
}
