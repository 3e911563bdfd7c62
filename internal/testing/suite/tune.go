package suite

import (
	"flag"
	"os"
	"runtime/debug"
	"slices"
	"strings"
)

const (
	// testsAtOnce is above the number of processors of a small machine.
	testsAtOnce = "6"
	// quickGCPercent lets the collector run a quarter as often as by default.
	quickGCPercent = 400
)

// Tune sets up the process for tests that start many nodes. TestMain calls it first.
//
// Such tests wait more than they compute, so it raises the default of -parallel. In the quick suite
// it also keeps temporary files in memory if it can, because creating them on a disk takes a third
// of the tests' CPU time. The long tests use the disk.
func Tune() {
	if err := flag.Set("test.parallel", testsAtOnce); err != nil {
		panic(err)
	}
	selects := func(arg string) bool { // the flags are not parsed yet
		return strings.HasPrefix(arg, "-test.run") || strings.HasPrefix(arg, "-test.bench")
	}
	if os.Getenv("LONG_TESTS") == "1" || slices.ContainsFunc(os.Args, selects) {
		return
	}
	debug.SetGCPercent(quickGCPercent)
	if dir := memoryDir(); dir != "" && os.Getenv("TMPDIR") == "" {
		if err := os.Setenv("TMPDIR", dir); err != nil {
			panic(err)
		}
	}
}
