package meter

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const topTopic = "top"

// The defaults and the bound of a TopQuery.
const (
	WindowDefault   = 10 * time.Second
	TopLimitDefault = 10
	TopLimitMax     = 100
)

// TopOrders are the values of TopQuery.Sort, the default first.
var TopOrders = []string{"load", "requests", "bytes", "latency", "lag"}

// TopQuery asks for the Limit first rows of each table, over the last Window. Zeros are defaults.
type TopQuery struct {
	Window time.Duration `json:"window"`
	Sort   string        `json:"sort"`
	Limit  int           `json:"limit"`
}

// TopReport says who loads the cluster.
type TopReport struct {
	Scope
	Nodes []Source `json:"nodes"`
	Tables
}

// Tables have the same requests, grouped in different ways.
type Tables struct {
	Total       Row   `json:"total"`
	Users       []Row `json:"users"`
	Addresses   []Row `json:"addresses"`
	Connections []Row `json:"connections"`
	Operations  []Row `json:"operations"`
	// Prefixes include the longer prefixes that begin with them.
	Prefixes []Row `json:"prefixes"`
	// Callers are the prefixes again, with a row for each user and address.
	Callers []Row `json:"callers"`
	// Tenants leaves out the default tenant.
	Tenants []Row `json:"tenants,omitempty"`
	// Holders has no requests, but what callers hold now. The largest is first.
	Holders []kv.Holder `json:"holders,omitempty"`
}

func (t *Tables) byDimension() [dimensions]*[]Row {
	return [dimensions]*[]Row{
		&t.Users, &t.Addresses, &t.Connections, &t.Operations, &t.Prefixes, &t.Callers, &t.Tenants,
	}
}

// Row is the load of a user, an address, a connection, an operation or a prefix.
type Row struct {
	Name          string  `json:"name"`
	Requests      float64 `json:"requests_per_second"`
	Reads         float64 `json:"reads_per_second"`
	Writes        float64 `json:"writes_per_second"`
	Errors        float64 `json:"errors_per_second"`
	RequestBytes  float64 `json:"request_bytes_per_second"`
	ResponseBytes float64 `json:"response_bytes_per_second"`
	LatencyMean   float64 `json:"latency_mean_ms"`
	LatencyMax    float64 `json:"latency_max_ms"`
	Watches       int64   `json:"watches"`
	Events        float64 `json:"events_per_second"`
	// WatchLag is by how many revisions the slowest watch is behind.
	WatchLag int64 `json:"watch_lag_revisions"`
	// User and Address are set in Tables.Callers, where Name is the prefix.
	User    string `json:"user,omitempty"`
	Address string `json:"address,omitempty"`
	// Tenant is set in Tables.Prefixes and Tables.Callers, unless it is the default tenant.
	Tenant string `json:"tenant,omitempty"`
}

func (t *tally) row(name string, over time.Duration) Row {
	rate := func(n int64) float64 { return float64(n) / over.Seconds() }
	return Row{
		Name: name, Requests: rate(t.Requests), Reads: rate(t.Reads), Writes: rate(t.Writes),
		Errors: rate(t.Errors), Events: rate(t.Events), Watches: t.Watches, WatchLag: t.LagMax,
		RequestBytes: rate(t.RequestBytes), ResponseBytes: rate(t.ResponseBytes),
		LatencyMean: Millis(t.Took / time.Duration(max(t.Requests, 1))),
		LatencyMax:  Millis(t.TookMax),
	}
}

// compareNames orders rows by tenant, by caller, and then by name.
func compareNames(a, b Row) int {
	return cmp.Or(strings.Compare(a.Tenant, b.Tenant), strings.Compare(a.User, b.User),
		strings.Compare(a.Address, b.Address), strings.Compare(a.Name, b.Name))
}

func (r *Row) add(o Row) {
	if r.Requests += o.Requests; o.Requests > 0 {
		r.LatencyMean += (o.LatencyMean - r.LatencyMean) * o.Requests / r.Requests
	}
	r.Reads += o.Reads
	r.Writes += o.Writes
	r.Errors += o.Errors
	r.RequestBytes += o.RequestBytes
	r.ResponseBytes += o.ResponseBytes
	r.Events += o.Events
	r.Watches += o.Watches
	r.LatencyMax, r.WatchLag = max(r.LatencyMax, o.LatencyMax), max(r.WatchLag, o.WatchLag)
}

// rank returns the number by which an order sorts.
func (r *Row) rank(order string) float64 {
	switch order {
	case "requests":
		return r.Requests
	case "bytes":
		return r.RequestBytes + r.ResponseBytes
	case "latency":
		return r.LatencyMean
	case "lag":
		return float64(r.WatchLag)
	}
	return r.load()
}

// load is in requests a second. A watch counts as one, and so do its events.
func (r *Row) load() float64 {
	return r.Requests + r.Events + float64(r.Watches) +
		(r.RequestBytes+r.ResponseBytes)/requestLoadBytes
}

// Top reports who loads the cluster.
func (m *Meter) Top(ctx context.Context, v Viewer, q TopQuery) TopReport {
	var report TopReport
	all := report.byDimension()
	take := func(from Source, t *Tables) {
		report.Nodes = append(report.Nodes, from)
		report.Total.add(t.Total)
		report.Holders = append(report.Holders, t.Holders...)
		for i, rows := range t.byDimension() {
			*all[i] = append(*all[i], *rows...)
		}
	}
	report.Scope = gather(ctx, m.node, topTopic, v, q, take)
	for _, rows := range []*[]Row{&report.Prefixes, &report.Callers} {
		*rows = withoutRepeats(sumByName(slices.DeleteFunc(*rows, func(r Row) bool {
			return !v.sees(kv.PrefixRange([]byte(r.Name)))
		})))
	}
	report.keepFirst(q.Sort, cmp.Or(q.Limit, TopLimitDefault))
	return report
}

// ownTop returns the tables of this node. They have more rows than any report, since a row may be
// among the first only in the sum of all nodes.
func (m *Meter) ownTop(v Viewer, q TopQuery) (t Tables) {
	m.countEvents()
	m.mu.Lock()
	now, began, past := m.now(), m.current.began, m.past
	first := len(past)
	for first > 0 && now-began < cmp.Or(q.Window, WindowDefault) {
		first--
		began = past[first].began
	}
	over := max(now-began, time.Second)
	m.current.flush()
	t.addPeriod(m.current, v, over)
	m.mu.Unlock()
	for _, p := range past[first:] {
		t.addPeriod(p, v, over)
	}
	t.addPeriod(m.countWatches(), v, over)
	t.Holders = m.holders(v)
	t.keepFirst(q.Sort, 3*TopLimitMax)
	return t
}

func (t *Tables) addPeriod(p *period, v Viewer, over time.Duration) {
	seesAll := v.User == "" && !v.Chosen
	for i, rows := range t.byDimension() {
		for key, counted := range p.tables[i] {
			if !v.made(key.user, key.tenant.Shard) {
				continue
			}
			row := counted.row(key.name, over)
			if i == byPrefix || i == byCaller {
				row.Tenant = key.tenant.Name
			}
			if i == byCaller {
				row.User, row.Address = key.user, key.host
			}
			if i == byUser && !seesAll {
				t.Total.add(counted.row("", over))
			}
			*rows = append(*rows, row)
		}
	}
	if seesAll {
		t.Total.add(p.total.row("", over))
	}
}

// keepFirst sums up the rows of each name, and keeps the first ones by an order.
func (t *Tables) keepFirst(order string, limit int) {
	t.Holders = largestHolders(t.Holders, limit)
	for _, rows := range t.byDimension() {
		sums := sumByName(*rows)
		slices.SortFunc(sums, func(a, b Row) int {
			return cmp.Or(cmp.Compare(b.rank(order), a.rank(order)),
				cmp.Compare(b.load(), a.load()), compareNames(a, b))
		})
		*rows = sums[:min(len(sums), limit)]
	}
}

// sumByName returns one row for each caller and name, in their order. The result is not nil.
func sumByName(rows []Row) []Row {
	slices.SortFunc(rows, compareNames)
	sums := []Row{}
	for i, r := range rows {
		if i > 0 && compareNames(r, rows[i-1]) == 0 {
			sums[len(sums)-1].add(r)
		} else {
			sums = append(sums, r)
		}
	}
	return sums
}

// withoutRepeats drops each folder whose load is that of one folder in it. The rows are sorted by
// compareNames.
func withoutRepeats(prefixes []Row) (kept []Row) {
	const rounding = 1e-9
	for i, r := range prefixes {
		repeats := i+1 < len(prefixes) && endsFolder(r.Name, len(r.Name)-1) &&
			prefixes[i+1].User == r.User && prefixes[i+1].Address == r.Address &&
			prefixes[i+1].Tenant == r.Tenant && strings.HasPrefix(prefixes[i+1].Name, r.Name) &&
			prefixes[i+1].load() >= r.load()*(1-rounding)
		if !repeats {
			kept = append(kept, r)
		}
	}
	return kept
}
