package load

import (
	"context"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// fanout is the watch workload: one writer puts a key, and waits until all watchers have the event.
type fanout struct {
	client   *Client
	workload *Workload
	source   *source
	latency  *loadgen.Histogram

	deliveries chan delivery
	// seen is the revision of each watcher's last event.
	seen     []int64
	cancel   context.CancelFunc
	watchers sync.WaitGroup
}

// delivery is a response to a watcher.
type delivery struct {
	watcher  int
	at       time.Time
	response clientv3.WatchResponse
}

// watch returns once all watchers exist.
func (c *Client) watch(ctx context.Context, w *Workload, h *loadgen.Histogram) (*fanout, error) {
	f := &fanout{
		client: c, workload: w, source: newSources(c.shape, 1)[0], latency: h,
		deliveries: make(chan delivery, w.Watchers), seen: make([]int64, w.Watchers),
	}
	ctx, f.cancel = context.WithCancel(ctx)
	for i := range w.Watchers {
		responses, err := c.watchBy(ctx, w.API, i)
		if err != nil {
			f.close()
			return nil, fmt.Errorf("load: watcher %d was not created: %w", i, err)
		}
		f.watchers.Go(func() {
			for response := range responses {
				select {
				case f.deliveries <- delivery{i, time.Now(), response}:
				case <-ctx.Done():
				}
			}
		})
	}
	return f, nil
}

func (f *fanout) close() {
	f.cancel()
	f.watchers.Wait()
}

// put records the time from the start of a put to each of its deliveries.
func (f *fanout) put(ctx context.Context, call loadgen.Call) error {
	var request Request
	f.workload.next(f.source, &request)
	answer, err := f.client.callBy(ctx, f.workload.API, 0, &request)
	for left := len(f.seen); left > 0 && err == nil; left-- {
		select {
		case d := <-f.deliveries:
			err = f.check(&d, answer.Revision)
			f.latency.Add(d.at.Sub(call.Start))
		case <-ctx.Done():
			err = fmt.Errorf("load: %d watchers miss revision %d", left, answer.Revision)
		}
	}
	return err
}

// check fails unless d brings its watcher the event of a revision, for the first time.
func (f *fanout) check(d *delivery, revision int64) error {
	if err := d.response.Err(); err != nil {
		return err
	}
	events := d.response.Events
	if len(events) != 1 || events[0].Kv.ModRevision != revision || f.seen[d.watcher] == revision {
		return fmt.Errorf("load: watcher %d got %v, want revision %d once", d.watcher, events, revision)
	}
	f.seen[d.watcher] = revision
	return nil
}
