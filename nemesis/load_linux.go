package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/history"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
)

// load has the clients and watches of one tenant.
type load struct {
	cluster *cluster
	history *history.History
	seed    uint64
	pause   time.Duration
	tenant  kv.ShardID
	user    user
	// everybody reaches all nodes.
	everybody drive.Target
	// complete says that the witnesses have got all writes.
	complete bool

	clients, witnesses         sync.WaitGroup
	stopClients, stopWitnesses context.CancelFunc
	closing                    []func()
}

// Numbers of clients: those of etcd's API are below firstHTTP. Each also selects a
// stream of random numbers, as do the numbers that belong to no client.
const (
	firstHTTP       = 1000
	witnessStream   = 2000
	watcherStream   = 3000
	compactorStream = 4000
)

func (l *load) rand(stream int) *rand.Rand {
	return rand.New(rand.NewPCG(l.seed, uint64(stream)))
}

// start starts all clients and watches.
func (l *load) start(ctx context.Context) error {
	etcds, https, err := l.targets(ctx)
	if err != nil {
		return err
	}
	driven, stopClients := context.WithCancel(ctx)
	watched, stopWitnesses := context.WithCancel(ctx)
	l.stopClients, l.stopWitnesses = stopClients, stopWitnesses
	nodes := len(l.cluster.nodes)
	l.everybody = https[nodes]
	for i := range nodes {
		to := etcds[i]
		if i == nodes-1 {
			to = https[i]
		}
		w, rng := l.history.Witness(i), l.rand(witnessStream+i)
		l.witnesses.Go(func() { to.Follow(watched, l.history, w, rng) })
	}
	l.ask(driven, 0, etcds, etcdHasty)
	l.ask(driven, firstHTTP, https, httpHasty)
	l.watch(driven, etcds[:nodes], https[:nodes])
	compactor := drive.Compactor{
		History: l.history, Target: https[nodes], Rng: l.rand(compactorStream),
		Pause: 2 * time.Second,
	}
	l.clients.Go(func() { compactor.Run(driven) })
	return nil
}

// keepers is the number of keepers for each target, etcdHasty and httpHasty the number
// of hasty clients for each node.
const (
	keepers   = 2
	etcdHasty = 3
	httpHasty = 1
)

// ask starts a client and keepers for each target, hasty clients for targets of a
// single node, and a bulk client for the last. Their numbers begin with id.
func (l *load) ask(ctx context.Context, id int, targets []drive.Target, hasty int) {
	if l.tenant.IsTenant() { // there are several of these
		hasty /= 2
	}
	for i, to := range targets {
		client := &drive.Client{
			History: l.history, Target: to, ID: id, Rng: l.rand(id), Pause: l.pause,
		}
		l.clients.Go(func() { client.Run(ctx) })
		id++
		for range keepers {
			keeper := &drive.Keeper{History: l.history, Target: to, ID: id, Rng: l.rand(id)}
			l.clients.Go(func() { keeper.Run(ctx) })
			id++
		}
		if i == len(l.cluster.nodes) { // this target has all nodes
			bulk := &drive.Bulk{
				History: l.history, Target: to, ID: id, Rng: l.rand(id), Pause: 5 * l.pause,
			}
			l.clients.Go(func() { bulk.Run(ctx) })
			return
		}
		for range hasty {
			client := &drive.Hasty{
				History: l.history, Target: to, ID: id, Rng: l.rand(id), Pause: 2 * l.pause,
			}
			l.clients.Go(func() { client.Run(ctx) })
			id++
		}
	}
}

// watch starts a watcher on each node, with alternating APIs.
func (l *load) watch(ctx context.Context, etcds, https []drive.Target) {
	for i := range etcds {
		watcher := drive.Watcher{
			History: l.history, Targets: etcds, Node: i, Rng: l.rand(watcherStream + i),
			FromNow: true,
		}
		if i%2 == 1 {
			watcher.Targets, watcher.FromNow = https, false
		}
		l.clients.Go(func() { watcher.Run(ctx) })
	}
}

// targets returns, for each API, a target for each node and a last one for all.
func (l *load) targets(ctx context.Context) (etcds, https []drive.Target, err error) {
	all := l.cluster.endpoints()
	for i := range len(all) + 1 {
		endpoints := all
		if i < len(all) {
			endpoints = all[i : i+1]
		}
		var etcd drive.Etcd
		err := insist(ctx, func() (err error) { // to sign in, it needs the node
			etcd, err = drive.DialEtcd(endpoints, l.user.name, l.user.password)
			return err
		})
		if err != nil {
			return nil, nil, err
		}
		http, err := l.user.dialHTTP(endpoints...)
		if err != nil {
			return nil, nil, err
		}
		l.closing = append(l.closing, func() { _ = etcd.Client.Close() }, http.Close)
		etcds, https = append(etcds, etcd), append(https, drive.Store{Store: http})
	}
	return etcds, https, nil
}

// issue makes a call of the test itself, and returns an error unless it is answered.
func (l *load) issue(ctx context.Context, c *history.Call) error {
	if drive.Issue(ctx, l.history, l.everybody, c); c.Outcome != history.Answered {
		return errors.New(c.Error)
	}
	return nil
}

// prefix begins a text about the load's tenant.
func (l *load) prefix() string {
	if l.tenant.IsTenant() {
		return fmt.Sprintf("tenant %s, shard %d: ", l.user.name, l.tenant)
	}
	return ""
}

// stop ends clients and watches after their last call.
func (l *load) stop() {
	l.stopClients()
	l.clients.Wait()
}

func (l *load) endWitnesses() {
	l.stopWitnesses()
	l.witnesses.Wait()
}

// close ends the witnesses as well.
func (l *load) close() {
	l.endWitnesses()
	for _, f := range l.closing {
		f()
	}
}
