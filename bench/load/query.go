package load

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/metadata"
)

// A query is one call of a row that asks about revisions, or takes more than one request.
type query struct {
	*source
	client *clientv3.Client
	// fills has the revision before the first fill, and that after each.
	fills []int64
}

// sortedKeys is the limit of a sorted range.
const sortedKeys = 10

// queries are the rows that only gRPC carries.
func queries(s *Shape) []Workload {
	ofRange := func(name, title string, ask func(*query, context.Context) error) Workload {
		title = fmt.Sprintf(title+", %d clients", s.RangeKeys, s.Clients)
		return Workload{Name: name, Title: title, Clients: s.Clients, ask: ask}
	}
	ofAll := func(name, title string, ask func(*query, context.Context) error) Workload {
		return Workload{Name: name, Title: title, Clients: 1, ask: ask}
	}
	return []Workload{
		ofRange("range-keys", "%d keys without values", (*query).keys),
		ofRange("range-old", "range of %d at an old revision", (*query).old),
		ofRange("range-old-keys", "%d keys without values, at an old revision", (*query).oldKeys),
		ofRange("range-changed", "the lately changed of %d", (*query).changed),
		ofRange("range-newest", "the newest ten of %d", (*query).newest),
		ofRange("range-least", "the ten least values of %d", (*query).least),
		ofAll("hash", "hash of all keys", (*query).hash),
		ofAll("watch-new", fmt.Sprintf("%d new watches", s.Watchers), (*query).newWatches),
		ofAll("watch-old", fmt.Sprintf("%d watches of %d keys resume", s.Watchers, s.RangeKeys),
			(*query).resume),
	}
}

// get reads a range at random, and checks that the answer has from least to most keys.
func (q *query) get(ctx context.Context, least, most int, options ...clientv3.OpOption) error {
	var r Request
	nextRange(q.source, &r)
	answer, err := q.client.Get(ctx, string(r.Key), append(options, clientv3.WithRange(string(r.End)))...)
	if err == nil && (int(answer.Count) != r.Want || len(answer.Kvs) < least || len(answer.Kvs) > most) {
		err = fmt.Errorf("load: read of %q: %d keys of %d, want %d to %d of %d",
			r.Key, len(answer.Kvs), answer.Count, least, most, r.Want)
	}
	return err
}

func (q *query) keys(ctx context.Context) error {
	return q.get(ctx, q.shape.RangeKeys, q.shape.RangeKeys, clientv3.WithKeysOnly())
}

func (q *query) old(ctx context.Context) error {
	return q.get(ctx, q.shape.RangeKeys, q.shape.RangeKeys, clientv3.WithRev(q.fills[1]))
}

func (q *query) oldKeys(ctx context.Context) error {
	return q.get(ctx, q.shape.RangeKeys, q.shape.RangeKeys,
		clientv3.WithRev(q.fills[1]), clientv3.WithKeysOnly())
}

// lastFill returns the first and the last revision of the last fill.
func (q *query) lastFill() (first, last int64) {
	return q.fills[len(q.fills)-2] + 1, q.fills[len(q.fills)-1]
}

// changed asks for the keys that the last hundredth of the last fill has written.
func (q *query) changed(ctx context.Context) error {
	first, last := q.lastFill()
	return q.get(ctx, 0, q.shape.RangeKeys, clientv3.WithMinModRev(last-(last-first)/100))
}

func (q *query) newest(ctx context.Context) error {
	return q.sorted(ctx, clientv3.WithSort(clientv3.SortByModRevision, clientv3.SortDescend))
}

func (q *query) least(ctx context.Context) error {
	return q.sorted(ctx, clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend))
}

func (q *query) sorted(ctx context.Context, order clientv3.OpOption) error {
	want := min(sortedKeys, q.shape.RangeKeys)
	return q.get(ctx, want, want, order, clientv3.WithLimit(sortedKeys))
}

// hash asks any node. Each has the revision of the last fill.
func (q *query) hash(ctx context.Context) error {
	_, last := q.lastFill()
	endpoints := q.client.Endpoints()
	_, err := q.client.HashKV(ctx, endpoints[q.rand.IntN(len(endpoints))], last)
	return err
}

// newWatches creates watches of single keys.
func (q *query) newWatches(ctx context.Context) error {
	return q.onOneStream(ctx, func(ctx context.Context, key int) error {
		r := <-q.client.Watch(ctx, string(q.shape.Keys[key]), clientv3.WithCreatedNotify())
		if !r.Created {
			return errors.Join(errors.New("load: a watch was not created"), r.Err())
		}
		return nil
	})
}

// resume creates watches of ranges that begin with the last fill, and waits for its events.
func (q *query) resume(ctx context.Context) error {
	first, _ := q.lastFill()
	return q.onOneStream(ctx, func(ctx context.Context, key int) error {
		start, left := string(q.shape.Keys[key]), q.shape.RangeKeys
		end := clientv3.WithRange(string(q.shape.Keys[key+left]))
		for r := range q.client.Watch(ctx, start, end, clientv3.WithRev(first)) {
			if left -= len(r.Events); left <= 0 || r.Err() != nil {
				return r.Err()
			}
		}
		return fmt.Errorf("load: the watch from %q lacks %d events: %w", start, left, ctx.Err())
	})
}

// onOneStream runs all watchers at once, with keys spread evenly, and then closes their stream.
func (q *query) onOneStream(ctx context.Context, watch func(ctx context.Context, key int) error) error {
	// clientv3 opens a stream for each distinct metadata.
	ctx = metadata.AppendToOutgoingContext(ctx, "stream", strconv.Itoa(q.rand.Int()))
	watchers, ctx := errgroup.WithContext(ctx)
	for i := range q.shape.Watchers {
		key := i * (len(q.shape.Keys) - q.shape.RangeKeys) / q.shape.Watchers
		watchers.Go(func() error { return watch(ctx, key) })
	}
	return watchers.Wait()
}
