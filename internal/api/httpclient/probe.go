package httpclient

import (
	"context"
	"net/http"
	"sync"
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
