package control

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// loading is a new leader's progress with reading the leases. A million at once would take longer
// than followers wait for a heartbeat. They don't change before all are loaded.
type loading struct {
	// next is the first lease that is not loaded yet, 0 once all are.
	next kv.LeaseID
	// began is the time of the first step, last that of the latest.
	began, last wire.Instant
}

// A step loads one part for each partTime since the step before, which is about twice what a part
// takes. So loading keeps up with other work, as keep-alives wait for it. partsMax keeps a step
// short also where parts take much longer.
const (
	partTime = wire.Instant(5 * time.Millisecond)
	partsMax = 6
)

func (l *lessor) isLoading() bool { return l.loading.next != 0 }

// lead begins a term.
func (l *lessor) lead(now wire.Instant, sys *replica.Replica) {
	l.term, l.ending, l.proposed = l.plane.term, map[kv.LeaseID]*revocation{}, 0
	l.loading, l.mode = loading{began: now, last: now}, wire.ModePrimary
	l.Lead(l.term)
	l.load(now, sys)
}

// load reads the next leases from the system shard. Their time runs once all are loaded.
func (l *lessor) load(now wire.Instant, sys *replica.Replica) {
	at := &l.loading
	parts := min(max((now-at.last)/partTime, 1), partsMax)
	visit := func(id kv.LeaseID, r *keyspace.LeaseRecord) {
		l.Load(at.began, id, r)
		if r.Revoking {
			l.revoke(now, id)
		}
	}
	next, err := sys.LeaseRecords().VisitParts(at.next, int(parts), visit)
	if err != nil {
		panic(fmt.Sprintf("control: read the leases of the system shard: %v", err))
	}
	if at.next, at.last = next, now; !l.isLoading() {
		l.Delay(time.Duration(now - at.began))
	}
}
