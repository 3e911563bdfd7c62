package timing

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const ms = time.Millisecond

func TestSettings(t *testing.T) {
	for s, want := range map[Settings]string{
		{}:                    "election 600ms tick 50ms lease 500ms commit 1s request 5s ttl 2",
		{6000 * ms, 500 * ms}: "election 6s tick 50ms lease 500ms commit 10s request 17s ttl 9",
		{Heartbeat: 300 * ms}: "election 1.5s tick 50ms lease 500ms commit 2.5s request 8s ttl 3",
		{Heartbeat: 20 * ms}:  "election 600ms tick 10ms lease 500ms commit 1s request 5s ttl 2",
		{120 * ms, 100 * ms}:  "election 120ms tick 10ms lease 100ms commit 1s request 5s ttl 2",
	} {
		got := fmt.Sprintf("election %v tick %v lease %v commit %v request %v ttl %v",
			New(s).Election(), s.Tick(), s.Lease(), New(s).Duration(Commit), s.RequestTimeout(),
			s.LeaseTTLMin())
		if got != want {
			t.Errorf("%+v: %s, want %s", s, got, want)
		}
	}
}

func TestElectionFollowsTheDistance(t *testing.T) {
	const skew = wire.Instant(time.Hour)
	here, there, now := New(Settings{}), New(Settings{}), wire.Instant(time.Minute)
	greet := func(times int, roundTrip, want time.Duration) {
		t.Helper()
		for way := wire.Instant(roundTrip / 2); times > 0; times-- {
			there.Heard(now+way+skew, 1, here.Stamp(now, 2, wire.Greeting{}).Greeting)
			now += way + wire.Instant(time.Second)
			here.Heard(now+way, 2, there.Stamp(now+skew, 1, wire.Greeting{}).Greeting)
			now += way
		}
		if got := here.Election(); got != want {
			t.Errorf("with round trips of %v the election timeout is %v", roundTrip, got)
		}
	}
	greet(5, 120*ms, ElectionDefault)
	greet(2, 700*ms, ElectionDefault)
	greet(1, 700*ms, 3500*ms)
	if far, other := here.ElectionWith(2), here.ElectionWith(3); far != 3500*ms || other != 600*ms {
		t.Errorf("with the distant peer it is %v, with another %v", far, other)
	}
	greet(1, ms, ElectionDefault)
	late := there.Stamp(now+skew, 1, wire.Greeting{}).Greeting
	for range 1 + samples {
		here.Heard(now, 2, late)
		now += wire.Instant(time.Second)
	}
	greet(0, ms, ElectionDefault) // copies of a greeting measure nothing
	greet(3, 3*time.Second, 5*time.Second)
	if here.Heard(now+2*peerLifetime, 3, &wire.Greeting{}); here.Election() != ElectionDefault {
		t.Errorf("a silent peer still counts: %v", here.Election())
	}
}

func TestDistanceIgnoresQueues(t *testing.T) {
	here, now := New(Settings{}), wire.Instant(time.Minute)
	distance := func(roundTrips ...time.Duration) time.Duration {
		now += wire.Instant(time.Second)
		for i, roundTrip := range roundTrips {
			g := &wire.Greeting{Stamp: now, Echo: now - wire.Instant(roundTrip)}
			here.Heard(now, kv.NodeID(i+2), g)
		}
		return here.Distance()
	}
	if got := distance(10*ms, 20*ms, 30*ms, 500*ms); got != 30*ms {
		t.Errorf("with one saturated link the distance is %v", got)
	}
	for range 2 * samples {
		if got := distance(200*ms, 200*ms, 200*ms, 500*ms); got != 30*ms {
			t.Fatalf("under load the distance is %v", got)
		}
	}
}
