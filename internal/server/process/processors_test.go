package process

import (
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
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

func TestSpareThreadsFollowTheEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var threads atomic.Int64
		s := &spareThreads{cpus: 2, set: func(n int) { threads.Store(int64(n)) }}
		for i, step := range []struct {
			begins bool
			then   time.Duration
			want   int64
		}{
			{true, time.Millisecond, 4},
			{true, time.Minute, 4},
			{false, time.Minute, 4},
			{false, spareThreadsLinger / 2, 4},
			{true, time.Minute, 4},
			{false, 2 * spareThreadsLinger, 2},
		} {
			s.noteWork(step.begins)
			if time.Sleep(step.then); threads.Load() != step.want {
				t.Errorf("step %d: %d threads", i, threads.Load())
			}
		}
	})
}
