package versions

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

// Cursor reads a range page by page.
type Cursor struct {
	// Read asks for one page, as kv.Store.Range does.
	Read func(context.Context, kv.RangeRequest) (kv.RangeResponse, error)
	// Request is that of the next page. If it names no revision, each page has its own.
	Request kv.RangeRequest
	// Revision is the revision in the last response.
	Revision kv.Revision

	// page has the keys that were read and not taken. isOver means that no page follows.
	page   []kv.KeyValue
	isOver bool
}

// Peek returns the next key without taking it. It returns nil at the end, and with an error.
func (c *Cursor) Peek(ctx context.Context) (*kv.KeyValue, error) {
	if len(c.page) == 0 && !c.isOver {
		resp, err := c.Read(ctx, c.Request)
		switch {
		case err != nil:
			return nil, err
		case resp.More && len(resp.KVs) == 0: // to stop here would lose keys in silence
			return nil, kv.Because(kv.ErrCorrupt, "a page without keys says that there are more")
		case resp.More:
			c.Request.Start = kv.PointRange(resp.KVs[len(resp.KVs)-1].Key).End
		}
		c.page, c.Revision, c.isOver = resp.KVs, resp.Revision, !resp.More
	}
	if len(c.page) == 0 {
		return nil, nil //nolint:nilnil // the end is no error
	}
	return &c.page[0], nil
}

// Next is like Peek, but takes the key.
func (c *Cursor) Next(ctx context.Context) (*kv.KeyValue, error) {
	next, err := c.Peek(ctx)
	if next != nil {
		c.page = c.page[1:]
	}
	return next, err
}

// Each visits all remaining keys, in pages that are not empty.
func (c *Cursor) Each(ctx context.Context, visit func([]kv.KeyValue) error) error {
	for {
		if next, err := c.Peek(ctx); next == nil {
			return err
		}
		page := c.page
		c.page = nil
		if err := visit(page); err != nil {
			return err
		}
	}
}
