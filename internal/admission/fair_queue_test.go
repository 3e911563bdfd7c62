package admission

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// newTestAccounts returns two active accounts of a new node.
func newTestAccounts(first, second kv.Share) (a, b *Account) {
	s := NewLedger(Config{})
	s.Update(map[string]kv.Share{"a": first, "b": second}, nil, false)
	return s.Of("a"), s.Of("b")
}

// pipeline is a cluster that serves requests in their order, and answers after a delay.
type pipeline struct {
	delay   time.Duration
	clients sync.WaitGroup

	mu     sync.Mutex
	freeAt time.Time
}

const (
	// A request takes the pipeline requestTime for each requestCost. Requests to deadShard fail.
	requestTime = 200 * time.Microsecond
	deadShard   = 9
	// Clients are measured for a second, after warmUp.
	warmUp = 2500 * time.Millisecond
)

// usage is how long clients have kept the pipeline busy, and their highest latency.
type usage struct{ busy, slowest time.Duration }

func (p *pipeline) start(a *Account, clients int, w Work) *usage {
	u := new(usage)
	from := time.Now().Add(warmUp)
	for range clients {
		p.clients.Go(func() {
			for time.Since(from) < time.Second {
				began := time.Now()
				busy := p.call(a, w)
				p.mu.Lock()
				if at := time.Since(from); at >= 0 && at < time.Second {
					u.busy, u.slowest = u.busy+busy, max(u.slowest, time.Since(began))
				}
				p.mu.Unlock()
			}
		})
	}
	return u
}

func (p *pipeline) call(a *Account, w Work) (busy time.Duration) {
	done := Outcome{Served: true}
	if w.Kind == List {
		w.Bytes, done.Bytes = 0, w.Bytes
	}
	turn, err := a.AwaitTurn(context.Background(), w)
	if err != nil || w.Shard == deadShard {
		<-time.After(5 * time.Second)
		turn.End(Outcome{})
		return 0
	}
	busy = requestTime * time.Duration(requestCost+w.Bytes+done.Bytes) / requestCost
	p.mu.Lock()
	wait := max(time.Until(p.freeAt), 0) + busy
	p.freeAt = time.Now().Add(wait)
	p.mu.Unlock()
	<-time.After(wait + p.delay)
	turn.End(done)
	return busy
}

var (
	smallPut = Work{Kind: Write}
	largePut = Work{Kind: Write, Bytes: 128 << 10}
	longList = Work{Kind: List, Bytes: 200 << 10}
)

func TestSharesGoByCostAndWeight(t *testing.T) {
	for name, c := range map[string]struct {
		first, second Work
		weight        int64
	}{
		"equal":           {smallPut, smallPut, 1},
		"weights":         {smallPut, smallPut, 3},
		"small and large": {smallPut, largePut, 1},
		"large, weights":  {largePut, largePut, 3},
		"puts and lists":  {smallPut, longList, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b := newTestAccounts(kv.Share{Weight: c.weight}, kv.Share{})
			p := &pipeline{delay: time.Millisecond}
			first, second := p.start(a, 300, c.first), p.start(b, 1000, c.second)
			p.clients.Wait()
			ratio := first.busy.Seconds() / second.busy.Seconds() / float64(c.weight)
			if math.Abs(ratio-1) > 0.1 || first.busy+second.busy < 900*time.Millisecond {
				t.Errorf("%s: they get %v and %v of a second", name, first.busy, second.busy)
			}
			q := &a.ledger.queue
			if q.waiting+len(q.ready)+len(a.flows)+len(b.flows) != 0 || q.cost != [lengths]int64{} {
				t.Errorf("%s: the queue is not empty", name)
			}
		})
	}
}

func TestQuietCallerBesideFlood(t *testing.T) {
	for _, flood := range []Work{smallPut, largePut, longList} {
		synctest.Test(t, func(t *testing.T) {
			a, here := newTestAccounts(kv.Share{Weight: kv.WeightMax}, kv.Share{})
			_, elsewhere := newTestAccounts(kv.Share{}, kv.Share{})
			p := &pipeline{delay: time.Millisecond}
			p.start(a, 2000, flood)
			quiet := []*usage{
				p.start(here, 2, smallPut), p.start(elsewhere, 2, smallPut),
				p.start(a, 1, Work{Kind: Control, Vital: true}),
			}
			p.clients.Wait()
			for i, u := range quiet {
				if u.busy == 0 || u.slowest > 50*time.Millisecond {
					t.Errorf("beside %+v, caller %d has waited for %v", flood, i, u.slowest)
				}
			}
		})
	}
}

func TestFloodsAtTwoNodesKeepLatencyLow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, other := newTestAccounts(kv.Share{}, kv.Share{})
		b, _ := newTestAccounts(kv.Share{}, kv.Share{})
		p := &pipeline{delay: time.Millisecond}
		first, second := p.start(a, 300, smallPut), p.start(b, 2000, smallPut)
		quiet := p.start(other, 1, smallPut)
		p.clients.Wait()
		if min(first.busy, second.busy) < time.Second/3 || quiet.slowest > 50*time.Millisecond {
			t.Errorf("they get %v and %v; a put takes %v", first.busy, second.busy, quiet.slowest)
		}
	})
}

// Neither far replicas nor a shard without a leader cost throughput.
func TestWindowKeepsPipelineBusy(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, 50 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := newTestAccounts(kv.Share{}, kv.Share{})
			p := &pipeline{delay: delay}
			p.start(a, 500, Work{Kind: Write, Shard: deadShard})
			u := p.start(a, 2000, smallPut)
			if p.clients.Wait(); u.busy < 800*time.Millisecond {
				t.Errorf("with a delay of %v it is busy for %v", delay, u.busy)
			}
		})
	}
}

func TestOnlyVitalWorkOutlastsItsWait(t *testing.T) {
	for _, vital := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := newTestAccounts(kv.Share{}, kv.Share{})
			var refused atomic.Int64
			var all sync.WaitGroup
			for range windowDefault/requestCost + 5 {
				all.Go(func() {
					_, err := a.AwaitTurn(t.Context(), Work{Kind: Control, Vital: vital})
					if errors.Is(err, kv.ErrTooManyRequests) {
						refused.Add(1)
					}
				})
			}
			if all.Wait(); refused.Load() != map[bool]int64{false: 5}[vital] {
				t.Errorf("vital is %t, and %d are refused", vital, refused.Load())
			}
		})
	}
}

// Accounts with few clients skip the queue. Together they fill the window.
func TestQuietAccountsDoNotStarveBusyOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const quiet = 50
		s, shares := NewLedger(Config{}), map[string]kv.Share{"busy": {}}
		for i := range quiet {
			shares[fmt.Sprint(i)] = kv.Share{}
		}
		s.Update(shares, nil, true)
		p := &pipeline{delay: time.Millisecond}
		for i := range quiet {
			p.start(s.Of(fmt.Sprint(i)), 4, smallPut)
		}
		u := p.start(s.Of("busy"), 32, smallPut)
		if p.clients.Wait(); u.busy < time.Second/(quiet+1) || u.slowest > time.Second/2 {
			t.Errorf("it gets %v of a second, and waits up to %v", u.busy, u.slowest)
		}
	})
}

// A probe costs two round trips. With distant members, they would be a fifth of the time.
func TestProbesAreRareAtDistance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := newTestAccounts(kv.Share{}, kv.Share{})
		p, began := &pipeline{delay: 150 * time.Millisecond}, time.Now()
		var all, delayed atomic.Int64
		for range 40 {
			p.clients.Go(func() {
				for time.Since(began) < time.Minute {
					sent := time.Now()
					p.call(a, smallPut)
					if all.Add(1); time.Since(sent) > p.delay*3/2 {
						delayed.Add(1)
					}
				}
			})
		}
		if p.clients.Wait(); delayed.Load() > all.Load()/50 {
			t.Errorf("%d of %d requests were delayed", delayed.Load(), all.Load())
		}
	})
}
