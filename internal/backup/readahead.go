package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// A tenant takes several round trips, however small it is. So a backup tries to read many at once,
// into memory. It reads the larger or slower ones again, one by one.
const (
	aheadTenants   = 32
	aheadPageBytes = 128 << 10
	aheadTimeout   = 10 * time.Second
)

// smallSection has the blocks of a section, of up to blockBytesGoal.
type smallSection struct {
	blocks []byte
	counts
}

// Write implements io.Writer.
func (s *smallSection) Write(p []byte) (int, error) {
	if len(s.blocks)+len(p) > blockBytesGoal {
		return 0, kv.ErrTooLarge
	}
	s.blocks = append(s.blocks, p...)
	return len(p), nil
}

// readAhead returns the section of each tenant, or nil where it has failed.
func (j *job) readAhead(ctx context.Context, tenants []auth.Tenant) []*smallSection {
	ctx, cancel := context.WithTimeout(ctx, aheadTimeout)
	defer cancel()
	sections := make([]*smallSection, len(tenants))
	var reading sync.WaitGroup
	for i, t := range tenants {
		reading.Go(func() {
			s := &smallSection{}
			ahead := &job{opts: j.opts, shards: j.shards, out: &writer{w: s, sum: sha256.New()}}
			ahead.opts.PageBytes = min(cmp.Or(j.opts.PageBytes, aheadPageBytes), aheadPageBytes)
			err := ahead.section(ctx, Tenant{Name: t.Name, Shard: t.Shard}, t.Shard)
			if err == nil && ahead.out.flush() == nil && len(s.blocks) > 0 {
				s.counts, sections[i] = *ahead.out.in, s
			}
		})
	}
	reading.Wait()
	return sections
}

func (j *job) writeSmall(s *smallSection) error {
	if err := j.out.flush(); err != nil {
		return err
	}
	j.summary.Tenants.add(s.keys, s.leases)
	return j.out.write(s.blocks)
}
