package sim

import (
	"bufio"
	"cmp"
	"encoding/json"
	"flag"
	"io"
	"os"
	"runtime"
	"testing"
	"time"
)

var (
	timeFlag       = flag.Duration("time", 0, "simulate for so long, instead of a number of seeds")
	processesFlag  = flag.Int("processes", runtime.GOMAXPROCS(0), "processes that simulate")
	steeringFlag   = flag.Bool("steering", true, "lean towards rare states that are seldom reached")
	shrinkFlag     = flag.Int("shrink", 400, "runs to shrink a failure with; 0 leaves it as it is")
	shrinkTimeFlag = flag.Duration("shrinktime", time.Minute, "time to shrink a failure in")
	failuresFlag   = flag.Int("failures", 3, "end after this many failures")
	childFlag      = flag.Bool("child", false, "take jobs on standard input; the pool sets it")
	campaignFlag   = flag.Bool("campaign", false, "simulate many seeds, with a summary of them")
)

// TestCampaign is `make sim`: it runs many seeds in several processes, shrinks failures,
// and reports the faults and rare states of the runs.
func TestCampaign(t *testing.T) {
	v := &campaign{seeds: 2, log: io.Discard, steering: true, failuresMax: 1}
	if *campaignFlag {
		v = &campaign{
			first: *firstFlag, seeds: cmp.Or(*seedsFlag, 40), log: os.Stdout,
			steering:    *steeringFlag && *steerFlag == "",
			failuresMax: *failuresFlag, shrinks: 1, shrinkRuns: *shrinkFlag,
			shrinkTime: *shrinkTimeFlag,
			like:       runSpec{Steer: *steerFlag, Mutant: *mutantFlag, Edits: *setFlag},
		}
	}
	v.pool.workers, v.begin = make([]*workerProcess, *processesFlag), time.Now()
	if *timeFlag > 0 {
		v.end = v.begin.Add(*timeFlag)
	}
	if err := v.run(); err != nil {
		t.Fatal(err)
	}
	for _, o := range v.tally.failures {
		t.Errorf("%v: %s\nreplay it with: %s", o.Run.short(), o.Err, o.Run.command())
	}
	if v.tally.runs == 0 || v.tally.virtual == 0 || v.tally.Faults == [faultKinds]int{} {
		t.Error("nothing happened")
	}
}

// TestChild is a process of the pool.
func TestChild(t *testing.T) {
	if !*childFlag {
		t.Skip("for the pool")
	}
	answers := json.NewEncoder(os.NewFile(3, "answers"))
	for jobs := bufio.NewScanner(os.Stdin); jobs.Scan(); {
		var j runSpec
		if err := json.Unmarshal(jobs.Bytes(), &j); err != nil {
			t.Fatal(err)
		}
		if err := answers.Encode(doJob(t, j)); err != nil {
			t.Fatal(err)
		}
	}
}

func doJob(t *testing.T, j runSpec) outcome {
	o := outcome{Run: j}
	cfg, err := j.config()
	if err != nil {
		o.Err = err.Error()
		return o
	}
	begin := time.Now()
	r := run(t, cfg)
	o.Took = time.Since(begin)
	o.Events, o.Ops, o.Calm = r.Trace.Events, countOps(&r.History), cfg.Calm()
	o.Virtual = time.Duration(r.Ended)
	o.Coverage, o.Instances = r.Coverage, r.Instances
	if r.Err != nil {
		o.Err = printable(r.Err.Error())
	}
	o.Story = r.Story(j.Story)
	return o
}
