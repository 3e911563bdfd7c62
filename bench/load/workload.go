package load

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/miruvor/miruvor/bench/objects"
)

// A Workload is one row of the comparison.
type Workload struct {
	Name    string // as flags name it
	Title   string // as people read it
	Unit    string // what is counted, if not operations
	Clients int
	// Watchers hear of each put, if there are any; deliveries are counted then.
	Watchers int
	// Rate is the number of calls a second, 0 for a closed loop.
	Rate float64
	// API carries the calls and the Watchers.
	API API

	// compacts makes a run begin with a compaction of all history.
	compacts bool
	// watched gives a run an audience.
	watched bool
	// next makes the request of a call. A workload without it may have ask, which is the call.
	next func(c *source, r *Request)
	ask  func(*query, context.Context) error
}

// IsIdle reports whether the workload sends nothing.
func (w *Workload) IsIdle() bool { return w.next == nil && w.ask == nil }

// Shape is what all workloads share.
type Shape struct {
	Keys       Keys
	ValueBytes int
	// PodValues makes values compress as Kubernetes' pods do. Otherwise they are random.
	PodValues bool
	Clients   int // of all rows but those that say 1
	RangeKeys int
	Watchers  int
	// CountsFailures lets a run go on after a call has failed.
	CountsFailures bool
	// TLS is for endpoints with https://, and nil for others.
	TLS *tls.Config
}

// source is one client's random keys and values.
type source struct {
	rand   *rand.Rand
	values []byte
	shape  *Shape
}

// newSources differ in each run. With the keys of the run before, all would be in the servers'
// caches.
func newSources(shape *Shape, clients int) []*source {
	sources := make([]*source, clients)
	for i := range sources {
		sources[i] = seededSource(shape, rand.Uint64())
	}
	return sources
}

func seededSource(shape *Shape, seed uint64) *source {
	return &source{rand: rand.New(rand.NewPCG(seed, 0)), values: noise(), shape: shape}
}

// noise is what values are cut from. It is so long that they don't compress.
var noise = sync.OnceValue(func() []byte {
	b := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
})

func (c *source) key() []byte {
	return c.shape.Keys[c.rand.IntN(len(c.shape.Keys))]
}

func (c *source) value() []byte {
	if c.shape.PodValues {
		var pods []byte
		for len(pods) < c.shape.ValueBytes {
			pods = append(pods, podMaker().Pod(c.rand.IntN(objects.Deployments))...)
		}
		return pods[:c.shape.ValueBytes]
	}
	at := c.rand.IntN(len(c.values) - c.shape.ValueBytes)
	return c.values[at : at+c.shape.ValueBytes]
}

// Workloads are all rows, in the order of the table.
func Workloads(s *Shape) []Workload {
	many := fmt.Sprintf(", %d clients", s.Clients)
	return []Workload{
		{Name: "put", Title: "put" + many, Clients: s.Clients, next: nextPut},
		{Name: "put1", Title: "put, 1 client", Clients: 1, next: nextPut},
		{Name: "hot", Title: "put, one hot key" + many, Clients: s.Clients, next: nextHotPut},
		{Name: "get", Title: "linearizable get" + many, Clients: s.Clients, next: nextGet},
		{Name: "sget", Title: "serializable get" + many, Clients: s.Clients, next: nextLocalGet},
		{Name: "mixed", Title: "90 % get, 10 % put" + many, Clients: s.Clients, next: nextMixed},
		{
			Name: "range", Title: fmt.Sprintf("range of %d%s", s.RangeKeys, many),
			Clients: s.Clients, next: nextRange,
		},
		{
			Name: "page", Title: fmt.Sprintf("page of %d and count%s", s.RangeKeys, many),
			Clients: s.Clients, next: nextPage,
		},
		{Name: "txn", Title: "txn: compare + put" + many, Clients: s.Clients, next: nextTxn},
		{Name: "txn5", Title: "txn: 5 random puts" + many, Clients: s.Clients, next: nextPuts(5)},
		{Name: "txn128", Title: "txn: 128 puts" + many, Clients: s.Clients, next: nextPuts(128)},
		{Name: "skewed", Title: "put, skewed keys" + many, Clients: s.Clients, next: nextSkewedPut},
		{Name: "pods", Title: "put of a pod" + many, Clients: s.Clients, next: nextPod},
		{
			Name: "watched", Title: "put, watched" + many, Clients: s.Clients,
			next: nextPut, watched: true,
		},
		{Name: "counter", Title: "txn: put + counter" + many, Clients: s.Clients, next: nextCount},
		{
			Name: "compact", Title: "put during a compaction" + many, Clients: s.Clients,
			next: nextPut, compacts: true,
		},
		{
			Name: "churn", Title: "watched put + compaction" + many, Clients: s.Clients,
			next: nextPut, watched: true, compacts: true,
		},
		{
			Name: "watch", Title: fmt.Sprintf("watch: 1 writer, %d watchers", s.Watchers),
			Unit: "delivery", Clients: 1, Watchers: s.Watchers, next: nextWatchedPut,
		},
	}
}

// Find returns the workload with a name such as "put", or "put@2000" for a fixed rate. With
// "v1-" or "v3-" before the name it goes through that API.
func Find(s *Shape, row string) (Workload, error) {
	if api, rest, _ := strings.Cut(row, "-"); API(api) == V1 || API(api) == V3 {
		w, err := Find(s, rest)
		if w.ask != nil {
			err = fmt.Errorf("%q: only gRPC carries the workload %s", row, rest)
		}
		w.Name, w.Title, w.API = row, "/"+api+": "+w.Title, API(api)
		return w, err
	}
	name, rate, hasRate := strings.Cut(row, "@")
	idle := []Workload{{Name: "idle", Title: "idle, for each second"}}
	all := slices.Concat(Workloads(s), queries(s), idle)
	at := slices.IndexFunc(all, func(w Workload) bool { return w.Name == name })
	if at < 0 {
		return Workload{}, fmt.Errorf("no workload %q", name)
	}
	w := all[at]
	if hasRate {
		perSecond, err := strconv.Atoi(rate)
		if err != nil || perSecond < 1 {
			return Workload{}, fmt.Errorf("%q: the rate must be a whole number above 0", row)
		}
		title := strings.TrimSuffix(w.Title, fmt.Sprintf(", %d clients", s.Clients))
		w.Name, w.Title, w.Rate = row, title+", "+rate+" a second", float64(perSecond)
	}
	return w, nil
}

// Bulk puts bulkKeys new keys a transaction, spread over the population. It is no row of the
// comparison, since those count the keys.
func Bulk(s *Shape) Workload {
	return Workload{Name: "bulk", Title: "txn: 100 new keys", Clients: s.Clients, next: nextBulk}
}

const bulkKeys = 100

func nextBulk(c *source, r *Request) {
	*r = Request{Kind: Fill, Pairs: make([]Pair, bulkKeys)}
	for i := range r.Pairs {
		r.Pairs[i] = Pair{fmt.Appendf(nil, "%016x", c.rand.Uint64()), c.value()}
	}
}

func nextPut(c *source, r *Request) {
	*r = Request{Kind: Put, Key: c.key(), Value: c.value()}
}

var podMaker = sync.OnceValue(objects.NewMaker)

// nextPod puts a value that compresses as Kubernetes' objects do.
func nextPod(c *source, r *Request) {
	*r = Request{Kind: Put, Key: c.key(), Value: podMaker().Pod(c.rand.IntN(objects.Deployments))}
}

func nextHotPut(c *source, r *Request) {
	*r = Request{Kind: Put, Key: c.shape.Keys[0], Value: c.value()}
}

// nextSkewedPut chooses the n-th key with a probability of about 1/n (Zipf's law). So the hot keys
// are neighbours, as under a busy prefix.
func nextSkewedPut(c *source, r *Request) {
	n := int(math.Pow(float64(len(c.shape.Keys)), c.rand.Float64()))
	*r = Request{Kind: Put, Key: c.shape.Keys[n-1], Value: c.value()}
}

// nextPuts has distinct keys, as etcd demands.
func nextPuts(count int) func(*source, *Request) {
	return func(c *source, r *Request) {
		*r = Request{Kind: Fill}
		for len(r.Pairs) < min(count, len(c.shape.Keys)) {
			key := c.key()
			if !slices.ContainsFunc(r.Pairs, func(p Pair) bool { return bytes.Equal(p.Key, key) }) {
				r.Pairs = append(r.Pairs, Pair{key, c.value()})
			}
		}
	}
}

func nextGet(c *source, r *Request) {
	*r = Request{Kind: Get, Key: c.key(), Want: 1}
}

func nextLocalGet(c *source, r *Request) {
	nextGet(c, r)
	r.Serializable = true
}

func nextMixed(c *source, r *Request) {
	if c.rand.IntN(10) == 0 {
		nextPut(c, r)
		return
	}
	nextGet(c, r)
}

func nextRange(c *source, r *Request) {
	first := c.rand.IntN(len(c.shape.Keys) - c.shape.RangeKeys)
	end := c.shape.Keys[first+c.shape.RangeKeys]
	*r = Request{Kind: Range, Key: c.shape.Keys[first], End: end, Want: c.shape.RangeKeys}
}

// nextPage is what every Kubernetes list asks for: some keys, and how many follow.
func nextPage(c *source, r *Request) {
	first := c.rand.IntN(len(c.shape.Keys) - c.shape.RangeKeys)
	*r = Request{
		Kind: Range, Key: c.shape.Keys[first], End: watchedKey, Limit: c.shape.RangeKeys,
		Want: c.shape.RangeKeys, WantCount: len(c.shape.Keys) - first,
	}
}

func nextTxn(c *source, r *Request) {
	*r = Request{Kind: Txn, Key: c.key(), Value: c.value()}
}

// CounterKey lies above the population and the watched keys.
const CounterKey = "g"

// nextCount puts a key, and one that all clients put.
func nextCount(c *source, r *Request) {
	*r = Request{Kind: Fill, Pairs: []Pair{{c.key(), c.value()}, {[]byte(CounterKey), nil}}}
}

// Watched keys lie together, as those of a watched prefix do, above the population: in no range of
// the other workloads.
var (
	watchedKey = []byte("fwatched/")
	watchedEnd = []byte("fwatched0")
)

const watchedKeys = 100

func nextWatchedPut(c *source, r *Request) {
	key := fmt.Appendf(nil, "%s%02d", watchedKey, c.rand.IntN(watchedKeys))
	*r = Request{Kind: Put, Key: key, Value: c.value()}
}
