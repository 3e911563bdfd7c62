package admission

import (
	"cmp"
	"time"
)

// costWindow limits the cost in flight behind the fairQueue, so that requests wait there and not in
// workers, logs and leaders, which serve them in their order. Like a delay-based congestion window
// it keeps latency near that of an unloaded cluster. About once a round trip it moves halfway to
//
//	size × target ÷ latency + windowMin
//
// The last term gives equal windows to nodes that see the same latency.
//
// To learn the base latency under lasting load, it probes: it admits only windowMin for two rounds.
// Probes go by the wall clock, so that all nodes empty the queues at the same time.
type costWindow struct {
	size int64
	// roundBegan is when size was last set. wasFull is set if a turn has waited for room since.
	roundBegan time.Time
	wasFull    bool
	// probeRounds is how many rounds of a probe are left.
	probeRounds int
	classes     [kinds][lengths]latencies
}

const (
	windowMin     = 16 * requestCost
	windowDefault = 128 * requestCost
	windowMax     = 8192 * requestCost
	// A request that begins with at most unloadedCost in flight shows the base latency.
	unloadedCost = 2 * windowMin
	// The target is 1.25 times the base latency, and queueDelay.
	queueDelay = 6 * time.Millisecond
	roundMin   = 10 * time.Millisecond
	// Probes are probeIntervalMin apart, or twice, four times … that, to be probeRoundTrips apart.
	probeIntervalMin = 2 * time.Second
	probeIntervalMax = 16 * probeIntervalMin
	probeRoundTrips  = 100
	// A latency counts as at most outlierTargets times its target.
	outlierTargets = 4
)

// latencies are those of one kind and length of requests.
type latencies struct {
	// base is the estimate for an unloaded cluster, 0 if there is none. It rises only if two
	// probes agree; probed is the result of the last.
	base, probed time.Duration
	// all are those of this round, unloaded those since the last probe.
	all, unloaded durations
}

type durations struct {
	sum   time.Duration
	count int64
}

func (d *durations) add(one time.Duration) { d.sum, d.count = d.sum+one, d.count+1 }
func (d *durations) mean() time.Duration   { return d.sum / time.Duration(max(d.count, 1)) }

func (l *latencies) target() time.Duration { return l.base*5/4 + queueDelay }

// load returns latency ÷ target for this round.
func (l *latencies) load() float64 { return float64(l.all.mean()) / float64(l.target()) }

func (l *latencies) endRound(probeRounds int) {
	if l.all.count > 0 && l.all.mean() < l.base {
		l.base += (l.all.mean() - l.base) / 4
	}
	switch {
	case l.unloaded.count == 0:
	case l.base == 0: // a guess until the first probe: other nodes may have filled the queues
		*l = latencies{base: l.unloaded.mean()}
	case probeRounds == 2 && l.all.count > 0: // the next round has better samples
		l.unloaded = durations{}
	case probeRounds == 1:
		mean := l.unloaded.mean()
		*l = latencies{base: min(mean, cmp.Or(l.probed, mean)), probed: mean}
	}
	l.all = durations{}
}

// limit returns the cost of each length that may be in flight now.
func (w *costWindow) limit() int64 {
	if w.probeRounds > 0 {
		return windowMin
	}
	return w.size
}

// isUnloaded reports whether a request that begins beside the given cost shows the base latency.
func (w *costWindow) isUnloaded(own length, cost [lengths]int64) bool {
	return cost[short]+cost[long] <= unloadedCost || w.probeRounds == 1 && cost[own] <= unloadedCost
}

// probeInterval is longer for distant members, since a probe delays requests for two round trips.
// Each interval is a multiple of the shorter ones, so that nodes still probe together.
func (w *costWindow) probeInterval() time.Duration {
	get, write := &w.classes[Get][short], &w.classes[Write][short]
	roundTrip := max(min(get.base, get.probed), min(write.base, write.probed))
	interval := probeIntervalMin
	for interval < min(probeRoundTrips*roundTrip, probeIntervalMax) {
		interval *= 2
	}
	return interval
}

// observe notes the latency of a turn that was served.
func (w *costWindow) observe(t *Turn, now time.Time) {
	l, took := &w.classes[t.flow.kind][t.flow.length], now.Sub(t.began)
	if l.all.add(min(took, outlierTargets*l.target())); t.unloaded {
		l.unloaded.add(took)
	}
	beginsProbe := w.probeRounds == 0 && now.Truncate(w.probeInterval()).After(w.roundBegan)
	if !beginsProbe && (t.began.Before(w.roundBegan) || now.Sub(w.roundBegan) < roundMin) {
		return
	}
	switch load := w.endRound(); {
	case w.probeRounds > 0:
		w.probeRounds--
	case beginsProbe:
		w.probeRounds = 2
	default:
		w.resize(load, now.Sub(w.roundBegan))
	}
	w.roundBegan, w.wasFull = now, false
}

// endRound returns the mean load, or that of short writes if it is higher. These pass the most
// queues, so a flood of reads delays them more than itself.
func (w *costWindow) endRound() (load float64) {
	writes := w.classes[Write][short].load()
	var sum, count float64
	for kind := range w.classes {
		for length := range w.classes[kind] {
			l := &w.classes[kind][length]
			sum, count = sum+l.load()*float64(l.all.count), count+float64(l.all.count)
			l.endRound(w.probeRounds)
		}
	}
	return max(sum/count, writes)
}

func (w *costWindow) resize(load float64, elapsed time.Duration) {
	if !w.wasFull && load <= 1 {
		w.size = stepToward(w.size, windowDefault, elapsed, recoverOver)
		return
	}
	goal := int64(float64(w.size)/max(load, 0.5)) + windowMin
	if !w.wasFull {
		goal = min(goal, w.size)
	}
	w.size = min((w.size+goal)/2, windowMax)
}
