package meter

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"time"
)

// tally adds up requests and watches.
type tally struct {
	Requests, Reads, Writes, Errors     int64
	RequestBytes, ResponseBytes, Events int64
	Took, TookMax                       time.Duration
	Watches, LagMax                     int64
}

func (r *Request) tally() tally {
	t := tally{
		Requests: 1, RequestBytes: r.RequestBytes, ResponseBytes: r.ResponseBytes,
		Took: r.Took, TookMax: r.Took,
	}
	switch {
	case r.failure != nil:
		t.Errors = 1
	case r.Kind == KindRead:
		t.Reads = 1
	case r.Kind == KindWrite:
		t.Writes = 1
	}
	return t
}

func (t *tally) add(o *tally) {
	t.Requests += o.Requests
	t.Reads += o.Reads
	t.Writes += o.Writes
	t.Errors += o.Errors
	t.RequestBytes += o.RequestBytes
	t.ResponseBytes += o.ResponseBytes
	t.Events += o.Events
	t.Watches += o.Watches
	t.Took += o.Took
	t.TookMax, t.LagMax = max(t.TookMax, o.TookMax), max(t.LagMax, o.LagMax)
}

// requestLoadBytes are as much load as a request.
const requestLoadBytes = 4 << 10

// weight decides which rows a full table keeps.
func (t *tally) weight() int64 {
	return t.Requests + t.Events + t.Watches + t.LagMax +
		(t.RequestBytes+t.ResponseBytes)/requestLoadBytes
}

// A table keeps its rowsKept heaviest rows when it has rowsMax, and when its period ends.
const (
	rowsKept = 128
	rowsMax  = 8 * rowsKept
)

// rowKey names a row. Each user has rows of their own, since they may see no others. Only the
// rows byCaller have a host.
type rowKey struct {
	user, host, name string
	tenant           Tenant
}

// table has the heaviest rows. A row that was dropped counts from 0 again.
type table map[rowKey]*tally

func (tb table) add(key rowKey, t *tally) {
	if row := tb[key]; row != nil {
		row.add(t)
		return
	}
	if len(tb) >= rowsMax {
		tb.prune()
	}
	tb[key] = new(*t)
}

func (tb table) prune() {
	if len(tb) <= rowsKept {
		return
	}
	weights := make([]int64, 0, len(tb))
	for _, t := range tb {
		weights = append(weights, t.weight())
	}
	slices.Sort(weights)
	kept := weights[len(weights)-rowsKept:]
	ties, _ := slices.BinarySearch(kept, kept[0]+1)
	for key, t := range tb {
		switch order := cmp.Compare(t.weight(), kept[0]); {
		case order == 0 && ties > 0:
			ties--
		case order <= 0:
			delete(tb, key)
		}
	}
}

// The dimensions by which requests are grouped.
const (
	byUser = iota
	byAddress
	byConnection
	byOperation
	byPrefix
	byCaller
	byTenant
	dimensions
)

// flow has the requests that are alike in all dimensions.
type flow struct {
	Caller
	operation, prefix string
}

// flowsMax bounds the flows that are not in the tables yet.
const flowsMax = 2048

// period counts the requests of some time. A request costs one lookup, of its flow. Flows go into
// the tables of all dimensions later.
type period struct {
	began  time.Duration
	flows  map[flow]*tally
	tables [dimensions]table
	// total is exact, whatever the tables drop.
	total tally
}

func newPeriod(began time.Duration) *period {
	p := &period{began: began, flows: map[flow]*tally{}}
	for i := range p.tables {
		p.tables[i] = table{}
	}
	return p
}

func (p *period) count(by Caller, operation string, prefix []byte, t *tally) {
	if known := p.flows[flow{by, operation, string(prefix)}]; known != nil {
		known.add(t)
		return
	}
	if len(p.flows) >= flowsMax {
		p.flush()
	}
	p.flows[flow{by, operation, string(prefix)}] = new(*t)
}

// flush moves the flows into the tables. A flow also counts for the folders around its prefix.
func (p *period) flush() {
	for f, t := range p.flows {
		host, _, err := net.SplitHostPort(f.Address)
		if err != nil {
			host = f.Address
		}
		key := func(host, name string) rowKey { return rowKey{f.User, host, name, f.Tenant} }
		if f.Tenant.Name != "" {
			p.tables[byTenant].add(key("", f.Tenant.Name), t)
		}
		for dimension, name := range [...]string{
			byUser: f.User, byAddress: host, byConnection: f.Address, byOperation: f.operation,
		} {
			p.tables[dimension].add(key("", name), t)
		}
		for end := range len(f.prefix) + 1 {
			if end == len(f.prefix) || endsFolder(f.prefix, end-1) {
				p.tables[byPrefix].add(key("", f.prefix[:end]), t)
				p.tables[byCaller].add(key(host, f.prefix[:end]), t)
			}
		}
		p.total.add(t)
	}
	clear(p.flows)
}

// close ends the counting, and frees what it can: a map does not shrink.
func (p *period) close() {
	p.flush()
	p.flows = nil
	for i, tb := range p.tables {
		tb.prune()
		p.tables[i] = maps.Collect(maps.All(tb))
	}
}
