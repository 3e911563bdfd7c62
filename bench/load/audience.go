package load

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/metadata"
)

// audience watches all keys, each by one watch of a range. Writers don't wait for it.
type audience struct {
	revision int64 // at which the first watch was created
	events   atomic.Int64
	cancel   context.CancelFunc
	watchers sync.WaitGroup
}

// watchAll returns once all watches exist. They share a stream to each node.
func (c *Client) watchAll(ctx context.Context) (*audience, error) {
	a, keys, client := &audience{}, c.shape.Keys, c.clients[0]
	ctx, a.cancel = context.WithCancel(ctx)
	count := min(c.shape.Watchers, len(keys))
	for i := range count {
		first, last := keys[i*len(keys)/count], keys[(i+1)*len(keys)/count-1]
		// clientv3 opens a stream for each distinct metadata, on the next endpoint.
		stream := strconv.Itoa(i % len(client.Endpoints()))
		responses := client.Watch(metadata.AppendToOutgoingContext(ctx, "stream", stream),
			string(first), clientv3.WithRange(string(last)+"\x00"), clientv3.WithCreatedNotify())
		r := <-responses
		if !r.Created {
			a.close()
			return nil, fmt.Errorf("load: watcher %d was not created: %v", i, r.Err())
		}
		a.revision = cmp.Or(a.revision, r.Header.GetRevision())
		a.watchers.Go(func() {
			for r := range responses {
				a.events.Add(int64(len(r.Events)))
			}
		})
	}
	return a, nil
}

// await waits for the events of so many puts.
func (a *audience) await(ctx context.Context, puts int64) error {
	for a.events.Load() < puts {
		select {
		case <-ctx.Done():
			return fmt.Errorf("load: %d events of %d puts: %w", a.events.Load(), puts, ctx.Err())
		case <-time.After(time.Millisecond):
		}
	}
	return nil
}

func (a *audience) close() {
	a.cancel()
	a.watchers.Wait()
}
