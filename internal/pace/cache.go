package pace

// CacheUse is the work of some reads, in keys that a scan of the engine passes (package cost).
type CacheUse struct {
	// Saved is what a cache has answered, and Missed what was read without it.
	Saved, Missed int64
	// Past is what was read of replaced values, which that cache can't have.
	Past int64
}

const (
	// A cache pays from paysFrom a second on. That is 2,000 lookups, or about 3 % of a processor.
	paysFrom = 32_000
	// quietSeconds is how long a cache must not have paid to be halved.
	quietSeconds = 30
	// growthMax bounds the factor by which a cache grows at a time.
	growthMax = 8
)

// CacheSize grows a cache while its misses are worth saving, the faster the more they cost. It
// halves one that is used so little that nobody would notice if it missed always. The zero value
// begins with the least size.
type CacheSize struct {
	// Patience is the number of seconds with many misses that pass before the one that grows it.
	Patience int

	bytes int64
	// missing counts the seconds in a row with many misses. used is the sum over other seconds.
	missing, seconds int
	used             int64
}

// EndSecond takes the use of the last second, and returns the size for the next.
func (c *CacheSize) EndSecond(use CacheUse, least, most int64) int64 {
	c.bytes = max(c.bytes, least)
	c.seconds++
	c.used += use.Saved + use.Missed
	if c.missing++; use.Missed < paysFrom {
		c.missing = 0
	}
	switch {
	case c.missing > c.Patience:
		c.bytes *= min(1+use.Missed/paysFrom, growthMax)
		c.missing, c.seconds, c.used = 0, 0, 0
	case c.seconds < quietSeconds:
	case c.used < quietSeconds*paysFrom:
		c.bytes = max(c.bytes/2, least)
		fallthrough
	default:
		c.seconds, c.used = 0, 0
	}
	c.bytes = min(c.bytes, most)
	return c.bytes
}
