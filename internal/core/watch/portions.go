package watch

import "math/bits"

// halvingsMax leaves 1 KiB of the usual bounds.
const halvingsMax = 8

// portions divides the bounds for one shard's events among all shards of a catch-up. A
// catch-up drops what it has read whenever its stream is full. With the whole bounds for each
// shard, it would fill the stream at once, and read most events many times.
//
// The portion of a shard that has all the events for a while grows.
type portions struct {
	// halvings is the usual number for a cursor, 0 if the bounds are not divided.
	halvings int
	// last is the cursor that was drained last.
	last *shardCursor
}

func (p *portions) divide(cursors []*shardCursor) {
	p.halvings = min(bits.Len(uint(len(cursors)-1)), halvingsMax)
	for _, c := range cursors {
		c.halvings = p.halvings
	}
}

// drained is called when the last pending event of a cursor was passed on.
func (p *portions) drained(c *shardCursor) {
	if c == p.last {
		c.halvings = max(c.halvings-1, 0)
	} else {
		c.halvings = min(c.halvings+1, p.halvings)
	}
	p.last = c
}
