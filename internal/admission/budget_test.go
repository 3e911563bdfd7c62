package admission

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
)

const mib = 1 << 20

// budgeted returns a ledger with a budget of 64 MiB, of which each kind may have 56.
func budgeted() *Ledger {
	l := NewLedger(Config{Budget: Budget{Bytes: 64 * mib, OverheadBytes: 48 * mib}})
	for r := range memories {
		l.SetSize(r, 56*mib)
	}
	return l
}

// awaiting returns a function that reports whether a wait has been granted.
func awaiting(ctx context.Context, h *Hold, n int64) (isGranted func() bool) {
	granted := make(chan error, 1)
	go func() { granted <- h.Await(ctx, nil, n) }()
	synctest.Wait()
	return func() bool {
		synctest.Wait()
		return len(granted) > 0
	}
}

func TestKindsShareTheBudget(t *testing.T) {
	l := budgeted()
	loud, _ := dial(t, l, "a:1")
	quiet, _ := dial(t, l, "b:1")
	var sum int64
	for r := range memories {
		for h := l.Open(loud, r); h.Try(mib); {
			sum += mib
		}
	}
	if sum < 56*mib || sum > 64*mib {
		t.Errorf("all kinds together have %d MiB", sum/mib)
	}
	if !l.Open(quiet, Answers).Try(100 << 10) {
		t.Error("there is no room for another caller")
	}
	_, err := l.Take(quiet, Messages, 8*mib)
	if !IsOverload(err) || strings.Contains(err.Error(), "58720256") {
		t.Errorf("the refusal should name what the budget leaves: %v", err)
	}
}

func TestOneKindWaitsForAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := budgeted()
		watcher, _ := dial(t, l, "a:1")
		lister, _ := dial(t, l, "b:1")
		bystander, _ := dial(t, l, "c:1")
		events, _ := l.Take(watcher, Events, 40*mib)
		l.Open(bystander, Answers).Set(mib)
		isGranted := awaiting(lister, l.Open(lister, LongAnswers), 40*mib)
		if isGranted() {
			t.Fatal("the budget is exceeded")
		}
		if !l.HasStalled(watcher, stalledMaxIfShort) || l.HasStalled(bystander, stalledMaxIfShort) {
			t.Error("only the holder of the large kind should lose what it does not read")
		}
		if events.Release(); !isGranted() {
			t.Error("the list still waits")
		}
	})
}

// Transactions have filled the budget, and each needs a long answer.
func TestWaitersDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := budgeted()
		a, _ := dial(t, l, "a:1")
		b, _ := dial(t, l, "b:1")
		txn := l.Open(a, Transactions)
		txn.Set(25 * mib)
		l.Open(b, Transactions).Set(25 * mib)
		first := l.Open(a, LongAnswers)
		hasFirst := awaiting(a, first, 50*mib)
		if hasFirst() {
			t.Fatal("it does not wait for the transaction that still runs")
		}
		hasSecond := awaiting(b, l.Open(b, LongAnswers), 50*mib)
		if !hasFirst() || hasSecond() {
			t.Fatal("exactly one should go on")
		}
		first.Release()
		txn.Release()
		if !hasSecond() {
			t.Error("the second still waits")
		}
	})
}

func TestOverheadLeavesLess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := budgeted()
		ctx, _ := dial(t, l, "a:1")
		streams := l.Open(ctx, Streams)
		streams.Set(10_000)
		first := l.Open(ctx, Answers)
		if first.Try(17*mib) || !first.Try(mib) {
			t.Error("streams should take their part of the budget, and no more")
		}
		isGranted := awaiting(ctx, l.Open(ctx, Answers), 40*mib)
		streams.Release()
		if l.Tick(); !isGranted() {
			t.Error("the answer waits for streams that have ended")
		}
	})
}

func TestOverheadKeepsNoRequestOut(t *testing.T) {
	l := budgeted()
	l.Open(t.Context(), Streams).Set(10_000)
	synctest.Test(t, func(t *testing.T) {
		if !awaiting(t.Context(), l.Open(t.Context(), LongAnswers), 56*mib)() {
			t.Error("the longest answer waits for streams")
		}
	})
}

func TestOverheadHasOneBound(t *testing.T) {
	l := budgeted()
	loud, _ := dial(t, l, "a:1")
	for _, r := range []Resource{Streams, Calls, Watches} {
		for h := l.Open(loud, r); h.Try(1); {
		}
	}
	if got := l.budget.overhead(); got < 46*mib || got > 49*mib {
		t.Errorf("they take %d MiB", got/mib)
	}
	l.Open(loud, Streams).Set(1500)
	quiet, _ := dial(t, l, "b:1")
	if l.Open(loud, Calls).Try(1) || !l.Open(quiet, Calls).Try(1) {
		t.Error("beyond the bound, only a caller that holds little should get more")
	}
}

func TestPortsShrinkWithMemory(t *testing.T) {
	for memory, want := range map[int64]int64{
		0: 5000, 192 * mib: 625, 439 * mib: 2500, 767 * mib: 5000, 1 << 40: 5000,
	} {
		reads, _ := NewLedger(Config{MemoryBytes: memory}).PortLimiters()
		if requests, _ := reads.Stats(); requests.Limit != want {
			t.Errorf("%d bytes allow %d requests, not %d", memory, requests.Limit, want)
		}
	}
}

func TestShortageLeavesOnlyTheFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, isShort := budgeted(), false
		l.budget.IsShort = func() bool { return isShort }
		loud, _ := dial(t, l, "a:1")
		quiet, _ := dial(t, l, "b:1")
		answers, streams := l.Open(loud, Answers), l.Open(loud, Streams)
		if !answers.Try(8*mib) || !streams.Try(200) {
			t.Fatal("refused without a shortage")
		}
		if isShort = true; answers.Try(mib) || streams.Try(1) {
			t.Error("a large holder gets more")
		}
		if !l.Open(quiet, Answers).Try(20<<10) || !l.Open(quiet, Streams).Try(1) {
			t.Error("a caller that holds little is refused")
		}
		if !awaiting(quiet, l.Open(quiet, LongAnswers), 8*mib)() {
			t.Error("a kind that nobody holds serves no request")
		}
		isGranted := awaiting(loud, answers, mib)
		if isGranted() {
			t.Error("a large holder does not wait")
		}
		isShort = false
		if l.Tick(); !isGranted() {
			t.Error("the wait outlasts the shortage")
		}
	})
}
