package cli

import (
	"testing"
	"testing/fstest"
)

func TestSpareThreads(t *testing.T) {
	const v1, v2 = "sys/fs/cgroup/cpu/cpu.cfs_quota_us", "sys/fs/cgroup/pods/cpu.max"
	for name, c := range map[string]struct {
		cpus       int
		file, text string
		want       bool
	}{
		"small machine":       {2, v2, "max 100000\n", true},
		"large machine":       {16, v2, "max 100000\n", false},
		"quota":               {2, v2, "50000 100000\n", false},
		"version 1, quota":    {2, v1, "50000\n", false},
		"version 1, no quota": {2, v1, "-1\n", true},
	} {
		files := fstest.MapFS{
			"proc/self/cgroup": {Data: []byte("5:cpu,cpuacct:/docker/1\n0::/pods/a\n")},
			c.file:             {Data: []byte(c.text)},
		}
		if got := needsSpares(files, c.cpus); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
