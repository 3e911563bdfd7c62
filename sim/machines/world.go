package machines

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"sort"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// world is one run.
type world struct {
	rng *rand.Rand
	now time.Duration
	// events are sorted, the next one last.
	events   []event
	machines []*machine
	// faulty is true while processes are killed and machines are cut off.
	faulty bool
	result Result
}

type event struct {
	at time.Duration
	do func()
}

// Result is the outcome of a run.
type Result struct {
	// Story has a line for each action of the operator, and each start and end of a process.
	Story []string
	// Reached counts procedures and rare outcomes by name.
	Reached map[string]int
	Err     error
}

// proceduresPerRun is how many procedures follow the founding.
const proceduresPerRun = 6

// Run simulates one seed. Raft draws election timeouts from crypto/rand, which the caller seeds.
func Run(seed uint64) Result { return runFrom(seed, (*cluster).found, proceduresPerRun) }

// runFrom simulates a cluster that begins in some way, and a number of procedures.
func runFrom(seed uint64, found func(*cluster) bool, count int) (result Result) {
	w := &world{rng: rand.New(rand.NewPCG(seed, 0xf1ee7))}
	w.result.Reached = map[string]int{}
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case failure:
			w.result.Err = reason
		default:
			w.result.Err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
		result = w.result
	}()
	w.injectFaults()
	c := w.newCluster()
	c.do("found", found)
	for range count {
		p := pick(w, procedures)
		c.do(p.name, p.run)
	}
	return w.result
}

// failure is the panic of a check that has failed.
type failure struct{ error }

func (w *world) failf(format string, args ...any) { panic(failure{fmt.Errorf(format, args...)}) }

func (w *world) must(err error) {
	if err != nil {
		panic(err)
	}
}

func (w *world) sayf(format string, args ...any) {
	line := fmt.Sprintf("%7.3f %s", w.now.Seconds(), fmt.Sprintf(format, args...))
	w.result.Story = append(w.result.Story, line)
}

// after schedules an event. Events of one moment run in the order in which they were scheduled.
func (w *world) after(d time.Duration, do func()) {
	at := w.now + d
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at <= at })
	w.events = slices.Insert(w.events, i, event{at, do})
}

// wait lets time pass. Only the operator calls it, never an event.
func (w *world) wait(d time.Duration) {
	end := w.now + d
	for last := len(w.events) - 1; w.events[last].at <= end; last = len(w.events) - 1 {
		next := w.events[last]
		w.events, w.now = w.events[:last], next.at
		next.do()
	}
	w.now = end
}

// await waits until check returns nil. Faults end after a while, and then the time is limited.
func (w *world) await(what string, check func() error) {
	began := w.now
	for err := check(); err != nil; err = check() {
		w.faulty = w.faulty && w.now-began < 5*time.Second
		if w.now-began > 90*time.Second {
			w.describe()
			w.failf("waited in vain for %s: %v", what, err)
		}
		w.wait(50 * time.Millisecond)
	}
}

// describe adds the state of each process to the story.
func (w *world) describe() {
	for _, m := range w.machines {
		if p := m.process; p.serves() {
			for _, s := range p.store.worker.Replicas().Status() {
				w.sayf("%v has %v: leader %v, %v %v", m, s.ID, s.Leader, s.Replicas, s.Standbys)
			}
		} else if p != nil {
			w.sayf("%v waits for %q in %v", m, p.state().Waiting, p.state().Founding)
		}
	}
}

// injectFaults kills a process or cuts a machine off now and then, while faulty is set.
func (w *world) injectFaults() {
	w.after(w.upTo(time.Second), w.injectFaults)
	if !w.faulty || len(w.machines) == 0 {
		return
	}
	switch m := pick(w, w.machines); {
	case m.process == nil:
	case w.chance(0.5):
		m.end(nil)
	default:
		m.cutUntil = w.now + w.upTo(faultMax)
		w.sayf("%v is cut off until %.3f", m, m.cutUntil.Seconds())
	}
}

// faultMax is the longest time that a machine is cut off, or that its supervisor waits.
const faultMax = 2 * time.Second

// heal ends all faults.
func (w *world) heal() {
	if w.faulty {
		w.faulty = false
		w.wait(faultMax)
	}
}

func (w *world) clock() wire.Instant { return wire.Instant(time.Hour + w.now) }

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d))) }

func pick[T any](w *world, list []T) T { return list[w.rng.IntN(len(list))] }

func shuffled[T any](w *world, list []T) []T {
	list = slices.Clone(list)
	w.rng.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list
}
