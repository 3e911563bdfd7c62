package httpclient

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// firstToAsk returns the index of the endpoint for a call. With Options.Patience that is one
// which has just answered: a frozen node would take a request, and might carry it out much later.
func (c *Client) firstToAsk(ctx context.Context) int {
	first := int(c.current.Load())
	if last := c.answeredAt.Load(); c.patience == 0 || len(c.endpoints) == 1 ||
		last != nil && time.Since(*last) < c.patience {
		return first
	}
	ctx, cancel := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer cancel()
	answered := make(chan int, len(c.endpoints))
	for i := range c.endpoints {
		at, failed := (first+i)%len(c.endpoints), make(chan struct{})
		probes.Go(func() {
			if c.answers(ctx, at) {
				answered <- at
			} else {
				close(failed)
			}
		})
		select {
		case at := <-answered:
			c.noteAnswer(true)
			return at
		case <-failed:
		case <-time.After(c.patience): // a slow one may still be the first
		}
	}
	return first // the call finds out what is wrong
}

// answers sends a request that needs no user, and nothing of the cluster.
func (c *Client) answers(ctx context.Context, at int) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodOptions,
		c.endpoints[at].String()+"/v1/status", nil)
	if err != nil {
		return false
	}
	resp, err := c.transport.RoundTrip(req)
	return err == nil && resp.Body.Close() == nil
}

// IsFrozen reports whether an endpoint, given by its index, answers no probe within
// Options.Patience, while another does.
func (c *Client) IsFrozen(ctx context.Context, at int) bool {
	answers := func(at int) bool {
		ctx, cancel := context.WithTimeout(ctx, c.patience)
		defer cancel()
		return c.answers(ctx, at)
	}
	if len(c.endpoints) == 1 || answers(at) {
		return false
	}
	for other := range c.endpoints {
		if other != at && answers(other) {
			return true
		}
	}
	return false
}

var errFrozen = errors.New("it has stopped answering")

// roundTrip sends a request. With Options.Patience, one that another endpoint can repeat ends with
// errFrozen once its endpoint is silent and IsFrozen.
func (c *Client) roundTrip(req *http.Request, to *url.URL, repeats bool) (*http.Response, error) {
	if !repeats || c.patience == 0 || len(c.endpoints) == 1 {
		return c.transport.RoundTrip(req)
	}
	body := &watchedBody{}
	body.ctx, body.cancel = context.WithCancelCause(req.Context())
	go c.endIfFrozen(body, slices.Index(c.endpoints, to))
	resp, err := c.transport.RoundTrip(req.WithContext(body.ctx))
	if err != nil {
		defer body.cancel(nil)
		return nil, body.explain(err)
	}
	body.ReadCloser, resp.Body = resp.Body, body
	return resp, nil
}

// endIfFrozen returns when the request has ended.
func (c *Client) endIfFrozen(b *watchedBody, at int) {
	// The request's context has its trace, which a probe must not call.
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	context.AfterFunc(b.ctx, cancel)
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(c.patience / 2):
		}
		if !b.hasRead.Swap(false) && c.IsFrozen(ctx, at) && !b.hasRead.Load() {
			b.cancel(errFrozen)
		}
	}
}

// watchedBody is the body of a response that roundTrip may end.
type watchedBody struct {
	io.ReadCloser
	ctx     context.Context
	cancel  context.CancelCauseFunc
	hasRead atomic.Bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.hasRead.Store(true)
	return n, b.explain(err)
}

func (b *watchedBody) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

func (b *watchedBody) explain(err error) error {
	if err != nil && !errors.Is(err, io.EOF) && errors.Is(context.Cause(b.ctx), errFrozen) {
		return errFrozen
	}
	return err
}

// noteAnswer records whether the endpoint of a call has answered.
func (c *Client) noteAnswer(answered bool) {
	switch {
	case c.patience == 0:
	case answered:
		c.answeredAt.Store(new(time.Now()))
	default:
		c.answeredAt.Store(nil)
	}
}
