package embed

import (
	"flag"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/encoding"
)

// resources returns the goroutines and, on Linux, the file descriptors, by their IDs.
func resources() map[string]string {
	all, stacks := map[string]string{}, make([]byte, 8<<20)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		id, _, _ := strings.Cut(stack, " [")
		all[id] = stack
	}
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		if target, err := os.Readlink(link); err == nil && !strings.HasPrefix(target, "anon_") {
			all[link+target] = target
		}
	}
	return all
}

// checkLeaks fails the test if it leaves a goroutine or a file descriptor.
func checkLeaks(t *testing.T) {
	before, gc := resources(), debug.SetGCPercent(-1) // a finalizer would close a leaked file
	t.Cleanup(func() {
		defer debug.SetGCPercent(gc)
		// A goroutine needs a moment to exit after it has said that it is done.
		for began := time.Now(); ; <-time.After(100 * time.Millisecond) {
			left := resources()
			maps.DeleteFunc(left, func(id, _ string) bool { return before[id] != "" })
			if len(left) == 0 {
				return
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("leaked:\n%s", strings.Join(slices.Sorted(maps.Values(left)), "\n\n"))
			}
		}
	})
}

// processState describes what a server must not change.
func processState() string {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/gomemlimit:bytes"}}
	metrics.Read(samples)
	status, _ := os.ReadFile("/proc/self/status")
	limits, _ := os.ReadFile("/proc/self/limits")
	slack, _ := os.ReadFile("/proc/self/timerslack_ns")
	return fmt.Sprintf("%v %p %p %t %s %s %s", samples, slog.Default(),
		log.Writer(), signal.Ignored(syscall.SIGPIPE),
		regexp.MustCompile(`Umask.*`).Find(status), limits, slack)
}

var stateAtFirst = processState()

func TestProcessIsUnchanged(t *testing.T) {
	threads := runtime.GOMAXPROCS(0) // go test -cpu sets it anew for the tests
	must(t, put(t, startReady(t, Config{Dir: t.TempDir()}), "k"))
	if now := runtime.GOMAXPROCS(0); now != threads {
		t.Errorf("GOMAXPROCS is %d, and was %d", now, threads)
	}
	if now := processState(); now != stateAtFirst {
		t.Errorf("before:\n%s\nnow:\n%s", stateAtFirst, now)
	}
	flag.VisitAll(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			t.Errorf("there is a flag %s", f.Name)
		}
	})
	families, err := prometheus.DefaultGatherer.Gather()
	must(t, err)
	for _, family := range families {
		if of, _, _ := strings.Cut(family.GetName(), "_"); of != "go" && of != "process" {
			t.Errorf("the default registry has %s", family.GetName())
		}
	}
	if codec := fmt.Sprintf("%T", encoding.GetCodecV2("proto")); codec != "*proto.codecV2" {
		t.Errorf("gRPC's codec is %s", codec)
	}
}

func TestNoImportChangesTheProcess(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", ".").Output()
	must(t, err)
	unwanted := regexp.MustCompile(`(?m)server/process$|internal/cli|^net/http/pprof$`)
	if found := unwanted.FindAll(out, -1); found != nil {
		t.Errorf("the package depends on %s", found)
	}
}
