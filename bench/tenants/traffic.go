package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// An idle Kubernetes watches each kind of object. Its scheduler and controller manager renew their
// Lease objects every 2 s, kubelets and the API server every 10 s. The API server also counts each
// kind once a minute, and checks the store's health. The model rounds that up to two updates, a get
// and a count a second, over one connection to each node.
const (
	kinds             = 60
	requestsPerSecond = 4
	fillBatch         = 100
	requestTimeout    = 30 * time.Second
)

var object = strings.Repeat("0123456789", 100)

func kindOf(i int) string { return fmt.Sprintf("/registry/kind-%d/", i%kinds) }
func keyOf(i int) string  { return fmt.Sprint(kindOf(i), i) }

// connect fills a store, and starts its watches.
func (h *host) connect(ctx context.Context, config clientv3.Config, active bool) error {
	client, err := clientv3.New(config)
	if err != nil {
		return err
	}
	h.clients = append(h.clients, client)
	puts := make([]clientv3.Op, h.keys)
	for i := range puts {
		puts[i] = clientv3.OpPut(keyOf(i), object)
	}
	for batch := range slices.Chunk(puts, fillBatch) {
		if _, err := client.Txn(ctx).Then(batch...).Commit(); err != nil {
			return err
		}
	}
	for i := 0; i == 0 || active && i < kinds; i++ {
		responses := client.Watch(ctx, kindOf(i),
			clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithProgressNotify())
		go func() {
			for r := range responses { // until the client is closed
				h.events.Add(int64(len(r.Events)))
			}
		}()
	}
	return nil
}

// runTraffic sends the requests of all active stores for a time.
func (h *host) runTraffic(ctx context.Context, d time.Duration, latency *loadgen.Histogram) error {
	plan := loadgen.Plan{
		Clients: h.active, Rate: float64(h.active * requestsPerSecond), Duration: d,
	}
	return plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		_, err := h.clients[int(call.Number)%h.active].Do(ctx, request(int(call.Number)/h.active))
		latency.Add(time.Since(call.Start))
		return err
	})
}

// request returns a store's request with a number.
func request(n int) clientv3.Op {
	key := keyOf(0)
	switch n % requestsPerSecond {
	case 1:
		return clientv3.OpGet(key)
	case 3:
		return clientv3.OpGet(kindOf(n), clientv3.WithPrefix(), clientv3.WithCountOnly())
	}
	return clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), ">", 0)},
		[]clientv3.Op{clientv3.OpPut(key, object)}, []clientv3.Op{clientv3.OpGet(key)})
}
