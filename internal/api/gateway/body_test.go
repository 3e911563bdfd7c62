package gateway_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
)

// A body of unknown length that gets no memory is refused as overload, and its stream ends.
func TestBodyWithoutMemoryIsRefused(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{RequestTimeout: 10 * time.Millisecond})
	ledger.SetSize(admission.Messages, 1<<20)
	ledger.Open(t.Context(), admission.Messages).Set(1 << 20)
	_, g := newGatewayWith(t, ledger)
	for _, path := range []string{"/v3/kv/put", "/v3/watch"} {
		body := io.MultiReader(strings.NewReader(`{"key":"` + strings.Repeat("A", 50<<10) + `"}`))
		answer := httptest.NewRecorder()
		g.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), "POST", path, body))
		if answer.Code != http.StatusTooManyRequests {
			t.Errorf("%s: %d %s", path, answer.Code, answer.Body)
		}
	}
}

// timedRecorder records the deadlines for reading the request.
type timedRecorder struct {
	*httptest.ResponseRecorder
	deadlines chan time.Time
}

func (r timedRecorder) SetReadDeadline(at time.Time) error {
	r.deadlines <- at
	return nil
}

// A stream has no deadline, except while a long message has its memory.
func TestLongMessageOfAStreamHasADeadline(t *testing.T) {
	_, g := newGatewayWith(t, admission.NewLedger(admission.Config{RequestTimeout: time.Second}))
	body, client := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	answer := timedRecorder{httptest.NewRecorder(), make(chan time.Time, 16)}
	var serving sync.WaitGroup
	serving.Go(func() {
		g.ServeHTTP(answer, httptest.NewRequestWithContext(ctx, "POST", "/v3/watch", body))
	})
	defer func() { cancel(); _ = client.Close(); serving.Wait() }()
	began := time.Now()
	_, _ = io.WriteString(client, `{"create_request":{"key":"`+strings.Repeat("A", 50<<10))
	at := <-answer.deadlines
	for at.IsZero() { // the server's own is lifted first
		at = <-answer.deadlines
	}
	if at.Before(began.Add(20*time.Second)) || at.After(time.Now().Add(20*time.Second)) {
		t.Errorf("the message has %v", at.Sub(began))
	}
	_, _ = io.WriteString(client, `"}}`)
	if at := <-answer.deadlines; !at.IsZero() {
		t.Errorf("after the message, the deadline is in %v", time.Until(at))
	}
}

// A short message can be long once it is decoded. These would fail at their last field.
func TestManyElementsAreRefusedUndecoded(t *testing.T) {
	ledger := admission.NewLedger(admission.Config{RequestTimeout: 10 * time.Millisecond})
	ledger.SetSize(admission.Transactions, 1<<20)
	ledger.Open(t.Context(), admission.Transactions).Set(400 << 10)
	_, g := newGatewayWith(t, ledger)
	for ops, want := range map[int]string{
		100: "must be base64", 1000: "too many requests", 2000: "request is too large",
		5000: "etcdserver: too many operations in txn request",
	} {
		body := strings.NewReader(`{"compare":[` + strings.Repeat("{},", ops) + `{"key":1}]}`)
		answer := httptest.NewRecorder()
		g.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), "POST", "/v3/kv/txn", body))
		if !strings.Contains(answer.Body.String(), want) {
			t.Errorf("%d compares: %d %s", ops, answer.Code, answer.Body)
		}
	}
}
