package oracle

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// pipelineMax limits the batches in flight. With only one, a new request would wait up to
// two round trips.
const pipelineMax = 2

// requestMax bounds the revisions of a batch, far below what the oracle refuses.
const requestMax = 50_000

// RevisionRequest asks for Count revisions, or with Count 0 for the last assigned one.
// Granted is called with the base, as wire.OracleResponse describes it; Lost if no answer
// will come, so that the caller may ask again.
type RevisionRequest struct {
	Count   uint32
	Granted func(now wire.Instant, base kv.Revision)
	Lost    func(now wire.Instant)
	// Fenced is called instead if Count is not 0, and the cluster takes no writes.
	Fenced func(now wire.Instant)
}

// Batch is one request to the oracle, for the revisions of several callers.
type Batch struct {
	requests []RevisionRequest
	count    uint32
}

// Count returns the number of revisions in the batch.
func (b *Batch) Count() uint32 { return b.count }

// Client collects requests for revisions and sends them in few batches. Its zero value
// is ready to use.
type Client struct {
	waiting []RevisionRequest
	pending int
}

// Add queues a request for the next batch. It must be called after the client request
// that needs the revision has arrived: that makes the revision later than every answer
// given before.
func (c *Client) Add(d RevisionRequest) { c.waiting = append(c.waiting, d) }

// Room reports whether a batch could be sent now.
func (c *Client) Room() bool { return c.pending < pipelineMax }

// Next returns the next batch, nil if nothing is queued or the pipeline is full. The
// caller then calls Answer or Fail.
func (c *Client) Next() *Batch {
	if len(c.waiting) == 0 || !c.Room() {
		return nil
	}
	n, count := 0, uint32(0)
	for n < len(c.waiting) && (n == 0 || count+c.waiting[n].Count <= requestMax) {
		count += c.waiting[n].Count
		n++
	}
	b := &Batch{requests: c.waiting[:n:n], count: count}
	c.waiting = c.waiting[n:]
	c.pending++
	return b
}

// Answer distributes the revisions from base on, in the order of the requests.
func (c *Client) Answer(now wire.Instant, b *Batch, base kv.Revision) {
	c.pending--
	for _, d := range b.requests {
		d.Granted(now, base)
		base += kv.Revision(d.Count)
	}
}

// Fail tells all callers of a batch that no answer will come.
func (c *Client) Fail(now wire.Instant, b *Batch) {
	c.pending--
	for _, d := range b.requests {
		d.Lost(now)
	}
}

// Refuse is Fail for a batch that a fenced oracle has refused.
func (c *Client) Refuse(now wire.Instant, b *Batch) {
	c.pending--
	for _, d := range b.requests {
		if d.Count > 0 {
			d.Fenced(now)
		} else {
			d.Lost(now)
		}
	}
}
