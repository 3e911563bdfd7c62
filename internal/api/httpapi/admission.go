package httpapi

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/http"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// limiters holds the admission limits for reads and writes, which count from the request
// header to the end of the response. Other requests (lease renewals, watches,
// maintenance) are cheap or have to work under any load, and are not limited.
type limiters struct {
	reads, writes *admission.PortLimiter
}

// reading wraps handle in the read limiter.
func (a *api) reading(handle handler) handler { return a.limited(a.limiters.reads, handle) }

// writing wraps handle in the write limiter.
func (a *api) writing(handle handler) handler { return a.limited(a.limiters.writes, handle) }

// limited runs handle if the port admits the request, and measures it as one.
func (a *api) limited(port *admission.PortLimiter, handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		body, account := a.bodySize(r), admission.AccountOf(r.Context())
		ticket := port.Admit(account, admission.ConnOf(r.Context()), body)
		if ticket == nil {
			return overloadError(port)
		}
		done := false // also if it panics
		defer func() { ticket.Release(body, done) }()
		request := a.meter.Begin(r.Context(), r.Method+" "+r.Pattern)
		request.Header = r.Header
		defer request.End()
		if err := account.AwaitRequest(request); err != nil {
			return err
		}
		measured := r.WithContext(request)
		if rest := a.bodyMax(r) - body; r.ContentLength < 0 && rest > 0 {
			measured.Body = &growingBody{ReadCloser: r.Body, left: body, grow: func() error {
				if !ticket.Reserve(rest) {
					return overloadError(port)
				}
				body += rest
				return nil
			}}
		}
		err := handle(w, measured)
		done = wasServed(r, err)
		return err
	}
}

// readPage reads for a response, once there is memory for that.
func (a *api) readPage(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, *admission.Hold, error) {
	return a.ledger.Range(ctx, &req, func() (kv.RangeResponse, error) {
		return a.store.Range(ctx, req)
	})
}

// read is readPage, and holds the memory until the request ends.
func (a *api) read(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	resp, held, err := a.readPage(ctx, req)
	held.ReleaseAfter(ctx)
	return resp, err
}

// runTxn is read for a transaction.
func (a *api) runTxn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	resp, held, err := a.ledger.Txn(ctx, a.limits, &req, func() (kv.TxnResponse, error) {
		return a.store.Txn(ctx, req)
	})
	held.ReleaseAfter(ctx)
	return resp, err
}

// claimConn counts a request's connection for its caller, or has it closed.
func claimConn(w http.ResponseWriter, r *http.Request) error {
	err := admission.ConnOf(r.Context()).Claim(admission.AccountOf(r.Context()))
	if err != nil {
		w.Header().Set("Connection", "close")
	}
	return err
}

func overloadError(port *admission.PortLimiter) error {
	calls, bytes := port.Live()
	return fmt.Errorf("%w: %d are under way here, with %d bytes, which is as much as "+
		"is done in time", kv.ErrTooManyRequests, calls, bytes)
}

// growingBody calls grow once, after more than left bytes were read.
type growingBody struct {
	io.ReadCloser
	left int
	grow func() error
}

func (b *growingBody) Read(p []byte) (int, error) {
	if b.left < 0 {
		if err := b.grow(); err != nil {
			return 0, err
		}
		b.left = math.MaxInt
	}
	n, err := b.ReadCloser.Read(p)
	b.left -= n
	return n, err
}

// bodySize returns what a request's body counts at first. One of unknown size counts no more than
// the default limit of a request: at the highest limit, it would keep all others out.
func (a *api) bodySize(r *http.Request) int {
	most := int64(a.bodyMax(r))
	if r.ContentLength < 0 {
		return min(int(most), kv.DefaultLimits.RequestBytesMax)
	}
	return int(min(r.ContentLength, most))
}

// bodyMax returns the longest body of a read or a write.
func (a *api) bodyMax(r *http.Request) int {
	if r.Pattern == txnRoute {
		return txnBytesPerByte * a.limits.RequestBytesMax
	}
	return a.limits.RequestBytesMax
}

// wasServed reports whether a request counts as throughput: it succeeded, or failed through
// the client's fault.
func wasServed(r *http.Request, err error) bool {
	if err == nil {
		return true
	}
	p, _ := problemOf(r, err)
	return p.Status < http.StatusInternalServerError && p.Status != http.StatusTooManyRequests
}
