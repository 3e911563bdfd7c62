package conformance

import (
	"flag"
	"os/exec"
	"regexp"
	"slices"
	"testing"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/internal/server/etcdflags"
)

// TestFlags: miruvor etcd knows every flag of etcd's, with etcd's default, and no others.
func TestFlags(t *testing.T) {
	ours := map[string]*etcdflags.Flag{}
	for i := range etcdflags.Flags {
		ours[etcdflags.Flags[i].Name] = &etcdflags.Flags[i]
	}
	flags := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(flags)
	known := map[string]bool{"help": true}
	flags.VisitAll(func(f *flag.Flag) {
		known[f.Name] = true
		isBool, _ := f.Value.(interface{ IsBoolFlag() bool })
		switch own := ours[f.Name]; {
		case own == nil:
			t.Errorf("--%s is missing", f.Name)
		case own.Default != f.DefValue:
			t.Errorf("--%s is %q by default, etcd's is %q", f.Name, own.Default, f.DefValue)
		case own.IsBool() != (isBool != nil && isBool.IsBoolFlag()):
			t.Errorf("--%s may stand without a value here or in etcd, not in both", f.Name)
		}
	})
	// Some are added by the program alone.
	binary, err := cluster.BuildEtcd(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	help, err := exec.Command(binary, "--help").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, help)
	}
	told := regexp.MustCompile(`(?m)^  --([a-z0-9-]+)`).FindAllSubmatch(help, -1)
	if len(told) < 100 {
		t.Fatalf("etcd's help has only %d flags", len(told))
	}
	for _, match := range told {
		name := string(match[1])
		known[name] = true
		if ours[name] == nil {
			t.Errorf("--%s is missing", name)
		}
	}
	programs := []string{"config-file", "version"}
	for name := range ours {
		if !known[name] && !slices.Contains(programs, name) {
			t.Errorf("etcd has no --%s", name)
		}
	}
}
