package move

import (
	"context"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/sim"
)

// scheduler runs tasks one at a time, in virtual time. It implements sched.Runtime.
type scheduler struct {
	now     time.Duration
	rng     *rand.Rand
	tasks   []*task
	running *task
	// err is the first failure. It ends the run.
	err error
}

// task is a coroutine. If it has an owner, it pauses and ends with that process.
type task struct {
	owner  *process
	resume func() (struct{}, bool)
	yield  func(struct{}) bool
	stop   func()
	// It waits until the deadline, or until ready, which may be nil, returns true.
	deadline time.Duration
	ready    func() bool
	ended    bool
}

func (t *task) hasEnded() bool { return t.ended }

// stopped is the panic that unwinds a task.
type stopped struct{}

// forever is longer than any run.
const forever = time.Hour

func (s *scheduler) spawn(owner *process, run func()) *task {
	t := &task{owner: owner}
	t.resume, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		if err := sim.Guard(func() { runUntilStopped(run) }); err != nil {
			s.err = err
		}
		t.ended = true
	})
	s.tasks = append(s.tasks, t)
	return t
}

func runUntilStopped(run func()) {
	defer func() {
		if p := recover(); p != nil && p != (stopped{}) {
			panic(p)
		}
	}()
	run()
}

// runTasks resumes each task that can go on, including those that are spawned meanwhile.
func (s *scheduler) runTasks() {
	for i := 0; i < len(s.tasks) && s.err == nil; i++ {
		switch t := s.tasks[i]; {
		case t.owner != nil && t.owner.dead:
			t.stop()
			t.ended = true
		case t.owner != nil && t.owner.paused:
		case s.now >= t.deadline || t.ready != nil && t.ready():
			s.running = t
			t.resume()
		}
	}
	s.tasks = slices.DeleteFunc(s.tasks, (*task).hasEnded)
}

func (s *scheduler) block(limit time.Duration, ready func() bool) {
	t := s.running
	t.deadline, t.ready = s.now+limit, ready
	if !t.yield(struct{}{}) {
		panic(stopped{})
	}
}

// await waits for a condition, and reports whether it came true within limit.
func (s *scheduler) await(limit time.Duration, ready func() bool) bool {
	if limit > 0 && !ready() {
		s.block(limit, ready)
	}
	return ready()
}

func (s *scheduler) sleep(d time.Duration) { s.block(d, nil) }

// runOn runs f in a process, and waits until either has ended.
func (s *scheduler) runOn(p *process, f func()) { s.await(forever, s.spawn(p, f).hasEnded) }

func (s *scheduler) oneIn(n int) bool { return s.rng.IntN(n) == 0 }

func (s *scheduler) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rng.Int64N(int64(d)))
}

func pick[T any](rng *rand.Rand, from []T) T { return from[rng.IntN(len(from))] }

func (s *scheduler) Now() time.Time { return time.Unix(0, int64(s.now)) }

func (s *scheduler) Random() uint64 { return s.rng.Uint64() }

func (s *scheduler) Sleep(ctx context.Context, d time.Duration) bool {
	s.sleep(d)
	return ctx.Err() == nil
}

func (s *scheduler) AwaitBeat(ctx context.Context, period time.Duration) bool {
	return s.Sleep(ctx, period)
}

func (s *scheduler) Parallel(tasks ...func()) {
	var spawned []*task
	for _, run := range tasks {
		spawned = append(spawned, s.spawn(s.running.owner, run))
	}
	for _, t := range spawned {
		s.await(forever, t.hasEnded)
	}
}
