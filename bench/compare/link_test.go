package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/report"
	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// asCommand makes the test binary the command, which starts itself again in namespaces.
const asCommand = "COMPARE_TEST_AS_COMMAND"

func TestMain(m *testing.M) {
	if os.Getenv(asCommand) == "" {
		os.Exit(m.Run())
	}
	main()
}

// TestLimitedLinks: a put's value goes to two followers, and each copy takes time on the link.
func TestLimitedLinks(t *testing.T) {
	const valueBytes, linkBytes = 8192, 4e6 / 8
	if err := cluster.CheckNetworkTools(); err != nil {
		t.Skip(err)
	}
	dir := t.TempDir()
	binary, err := cluster.BuildMiruvor(dir)
	if err != nil {
		t.Fatal(err)
	}
	args := strings.Fields("--link-mbit 4 --sizes 3x1 --systems miruvor --rows put --rounds 1 " +
		"--seconds 3 --keys 20 --clients 2 --value-bytes 8192")
	cmd := exec.CommandContext(t.Context(), os.Args[0],
		append(args, "--miruvor", binary, "--dir", filepath.Join(dir, "data"), "--out", dir)...)
	cmd.Env = append(os.Environ(), asCommand+"=1")
	said, err := cmd.CombinedOutput()
	if strings.Contains(string(said), netlab.ErrNotAllowed.Error()) {
		t.Skipf("%s", said)
	}
	var r report.Report
	if err == nil {
		text, _ := os.ReadFile(filepath.Join(dir, "compare.json"))
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		t.Fatalf("%v: %s", err, said)
	}
	s := r.Rows[0].Results[0].Median
	if s.PerSecond > linkBytes/valueBytes || s.PeerBytes < 1.5*valueBytes ||
		s.BusiestLink <= 0 || s.BusiestLink > 1.1 {
		t.Errorf("%+v", s)
	}
}
