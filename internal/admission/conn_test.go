package admission

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestTicksCloseOnlyWhatOthersNeed(t *testing.T) {
	l := sized(Jobs, 2)
	watch, watcher := dial(t, l, "a:1")
	backup, stalled := dial(t, l, "a:2")
	l.Open(watch, Events).Set(1 << 20)
	l.Open(backup, Jobs).Set(1)
	watcher.write, stalled.write = 1, 1
	for range time.Hour / TickInterval {
		l.Tick()
	}
	if watcher.aborted || stalled.aborted || l.IsBusy() {
		t.Fatalf("nobody waits, but the watcher is %+v, the backup %+v", watcher, stalled)
	}
	other, reading := dial(t, l, "b:1")
	l.Open(other, Jobs).Set(1)
	if l.Tick(); watcher.aborted || reading.aborted || !stalled.aborted {
		t.Errorf("watcher: %+v, reading: %+v, stalled: %+v", watcher, reading, stalled)
	}
}

func TestRefusedConnIsClosed(t *testing.T) {
	a, _ := newTestAccounts(kv.Share{Connections: 1}, kv.Share{})
	l := a.ledger
	first, kept := dial(t, l, "a:1")
	second, refused := dial(t, l, "a:2")
	if ConnOf(first).Claim(a) != nil || ConnOf(second).Claim(a) == nil {
		t.Fatal("only the first should be claimed")
	}
	for range refusedMax / TickInterval {
		l.Tick()
	}
	if kept.aborted || !refused.aborted {
		t.Errorf("the first: %+v, the second: %+v", kept, refused)
	}
	ConnOf(first).Close()
	ConnOf(second).Close()
	if l.Tick(); len(l.Holders())+len(l.guests)+len(l.conns) != 0 {
		t.Errorf("left are %v, %v and %v", l.Holders(), l.guests, l.conns)
	}
}

func TestGuestKeepsItsLeasesWithoutAConn(t *testing.T) {
	l := sized(Leases, 4)
	before, _ := dial(t, l, "a:1")
	l.Open(before, Leases).Set(3)
	ConnOf(before).Close()
	l.Tick()
	if after, _ := dial(t, l, "a:2"); l.Open(after, Leases).Try(1) {
		t.Error("it gets more by connecting again")
	}
}

func TestMakeRoom(t *testing.T) {
	l, same, other := NewLedger(Config{}), Client{Address: "a:9"}, Client{Address: "b:9"}
	ctx, watching := dial(t, l, "a:1")
	l.Open(ctx, Streams).Set(1)
	dial(t, l, "a:2")
	dial(t, l, "a:3")
	if l.Tick(); l.MakeRoom(same) || !l.MakeRoom(other) {
		t.Error("only another address should get room at first")
	}
	for range leakedAfter / TickInterval {
		l.Tick()
	}
	if !l.MakeRoom(same) || l.MakeRoom(same) || watching.aborted {
		t.Error("only the leaked connection should make room for its own address")
	}
}

// One connection fills the port and the queue. Another of the same address is served soon.
func TestConnsOfOneGuestTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLedger(Config{})
		_, p := l.PortLimiters()
		loud, _ := dial(t, l, "a:1")
		quiet, _ := dial(t, l, "a:2")
		a := AccountOf(loud)
		p.Admit(a, ConnOf(quiet), 0).Release(0, true)
		for p.Admit(a, ConnOf(loud), 0) != nil {
			go func() {
				turn, _ := a.AwaitTurn(loud, smallPut)
				time.Sleep(10 * time.Millisecond)
				turn.End(Outcome{Served: true})
			}()
		}
		synctest.Wait()
		began := time.Now()
		turn, err := a.AwaitTurn(quiet, smallPut)
		if took := time.Since(began); err != nil || took > 10*time.Millisecond {
			t.Errorf("%v after %v", err, took)
		}
		if turn.End(Outcome{}); p.Admit(a, ConnOf(quiet), 0) == nil {
			t.Error("the port refuses it")
		}
		time.Sleep(time.Minute)
	})
}
