package sim

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// pool simulates several runs at the same time. Raft's random numbers have one source a
// process, so each worker is a process: this test binary, which takes jobs on its standard
// input and answers on file 3.
//
//	pool ──runSpec──> workerProcess (TestChild) ──outcome──> pool ──> tally ──> the next jobs
type pool struct {
	// workers are the processes, nil where there is none yet.
	workers []*workerProcess
}

// jobs has the runs for a pool.
type jobs struct {
	// next returns the next run, false if there is none.
	next func() (runSpec, bool)
	// done gets each result, one at a time.
	done func(outcome)

	mu    sync.Mutex
	ended bool
}

// runSpec is one run: its seed, the rare state that it is steered towards, and changes
// to the resulting configuration.
type runSpec struct {
	Seed   uint64
	Steer  string `json:",omitempty"`
	Mutant string `json:",omitempty"`
	Edits  string `json:",omitempty"`
	// Story is how many lines of a failure's story to return, without routine events.
	Story int `json:",omitempty"`
}

// outcome is the result of a run.
type outcome struct {
	Run       runSpec
	Events    int
	Ops       opCounts
	Calm      bool
	Virtual   time.Duration
	Took      time.Duration
	Err       string `json:",omitempty"`
	Story     string `json:",omitempty"`
	Coverage  Coverage
	Instances []int
}

// jobMax is how long a run may take before it counts as stuck, on a busy machine.
const jobMax = 5 * time.Minute

// run runs all jobs.
func (f *pool) run(o *jobs) error {
	errs := make([]error, len(f.workers))
	var running sync.WaitGroup
	for i := range f.workers {
		running.Go(func() { errs[i] = f.start(&f.workers[i], o) })
	}
	running.Wait()
	return errors.Join(errs...)
}

// stop ends all processes.
func (f *pool) stop() {
	for _, c := range f.workers {
		c.stop()
	}
}

// start gives runs to a process. If the process dies or hangs, the run has failed, and
// start starts another process.
func (f *pool) start(c **workerProcess, o *jobs) error {
	for {
		s, ok := o.take()
		if !ok {
			return nil
		}
		if *c == nil {
			var err error
			if *c, err = startWorker(); err != nil {
				return err
			}
		}
		done, err := (*c).do(s)
		if err != nil {
			(*c).stop()
			*c = nil
			done = outcome{Run: s, Err: err.Error()}
		}
		o.tell(done)
	}
}

func (o *jobs) take() (runSpec, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.ended {
		return runSpec{}, false
	}
	s, ok := o.next()
	o.ended = !ok
	return s, ok
}

func (o *jobs) tell(done outcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.done(done)
}

// workerProcess is a process that takes jobs.
type workerProcess struct {
	process *exec.Cmd
	jobs    io.WriteCloser
	answers *bufio.Scanner
	pipe    *os.File
	output  *tailBuffer
}

func startWorker() (*workerProcess, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("worker process: %w", err)
	}
	defer func() { _ = w.Close() }()
	c := &workerProcess{pipe: r, answers: bufio.NewScanner(r), output: &tailBuffer{}}
	c.answers.Buffer(nil, 16<<20)
	c.process = exec.Command(os.Args[0], "-test.run=^TestChild$", "-test.timeout=0", "-child")
	// One thread each, and a heap that may grow: runs create much garbage, and keep
	// little.
	c.process.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=800",
		"GODEBUG=asyncpreemptoff=1")
	c.process.ExtraFiles = []*os.File{w}
	c.process.Stdout, c.process.Stderr = c.output, c.output
	if c.jobs, err = c.process.StdinPipe(); err == nil {
		err = c.process.Start()
	}
	if err != nil {
		_ = r.Close()
		return nil, fmt.Errorf("worker process: %w", err)
	}
	return c, nil
}

// do gives the process a run, and waits for the result.
func (c *workerProcess) do(s runSpec) (outcome, error) {
	late := time.AfterFunc(jobMax, func() { _ = c.process.Process.Kill() })
	defer late.Stop()
	var o outcome
	if err := json.NewEncoder(c.jobs).Encode(s); err != nil {
		return o, fmt.Errorf("the process died: %w\n%s", err, c.output)
	}
	if !c.answers.Scan() {
		return o, fmt.Errorf("the process died, or was stuck for %v\n%s", jobMax, c.output)
	}
	if err := json.Unmarshal(c.answers.Bytes(), &o); err != nil {
		return o, fmt.Errorf("answer of a worker process: %w", err)
	}
	return o, nil
}

// stop ends the process, if there is one, and waits for it.
func (c *workerProcess) stop() {
	if c == nil {
		return
	}
	_ = c.jobs.Close()
	late := time.AfterFunc(5*time.Second, func() { _ = c.process.Process.Kill() })
	_ = c.process.Wait() // the results of its jobs are known
	late.Stop()
	_ = c.pipe.Close()
}

// tailBuffer keeps the end of the text written to it.
type tailBuffer struct {
	mu   sync.Mutex
	tail []byte
}

// tailMax is how much a tailBuffer keeps.
const tailMax = 8 << 10

func (b *tailBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tail = append(b.tail, p...)
	b.tail = b.tail[max(0, len(b.tail)-tailMax):]
	return len(p), nil
}

func (b *tailBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.tail)
}

// steering chooses the rare state of the next run. Every other run has none. The rest
// lean towards any state, or towards one that few runs reached so far, most likely one
// never reached.
type steering struct {
	rng *rand.Rand
}

func (h *steering) choose(reached *[rares]int) Rare {
	if h.rng.IntN(2) == 0 {
		return NoRare
	}
	if h.rng.IntN(3) == 0 {
		return NoRare + 1 + Rare(h.rng.IntN(int(rares-1)))
	}
	total := 0.0
	for _, r := range allRares() {
		total += 1 / float64(1+reached[r])
	}
	at := h.rng.Float64() * total
	for _, r := range allRares() {
		if at -= 1 / float64(1+reached[r]); at < 0 {
			return r
		}
	}
	return NoRare
}

// rareNamed returns the state with a name, NoRare for "" or "none".
func rareNamed(name string) (Rare, error) {
	if name == "" || name == NoRare.String() {
		return NoRare, nil
	}
	for _, r := range allRares() {
		if r.String() == name {
			return r, nil
		}
	}
	return NoRare, fmt.Errorf("rare state %q is unknown; there are %v", name, allRares())
}

// config returns the configuration of a run.
func (s runSpec) config() (Config, error) {
	towards, err := rareNamed(s.Steer)
	if err != nil {
		return Config{}, err
	}
	cfg := Steered(s.Seed, towards)
	cfg.mayEnlarge()
	cfg.mayAddTenants()
	cfg.mayUpgrade()
	cfg.mayAddDistance()
	m, err := mutant.Named(s.Mutant)
	if err != nil {
		return Config{}, err
	}
	cfg.Mutant = m
	if s.Story > 0 {
		cfg.Trace, cfg.Brief = traceWhole, true
	}
	return cfg, cfg.edit(s.Edits)
}

// command returns the command that replays a run.
func (s runSpec) command() string {
	var text strings.Builder
	text.WriteString(fmt.Sprintf("go test ./sim -run TestSeeds -seed %d", s.Seed))
	for _, flag := range [...]struct{ name, value string }{
		{"steer", s.Steer}, {"plain -mutant", s.Mutant}, {"set", s.Edits},
	} {
		if flag.value != "" {
			text.WriteString(fmt.Sprintf(" -%s %s", flag.name, flag.value))
		}
	}
	return text.String()
}
