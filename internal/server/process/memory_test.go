package process

import (
	"os"
	"runtime/debug"
	"testing"
	"testing/fstest"
)

// TestShareMemory: the garbage collector leaves room for the engines' memory outside of
// the heap, whether the limit comes from the system or the user.
func TestShareMemory(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1 << 30))
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "1GiB")
	check := func(total int64) {
		each, err := shareMemory(2, 0)
		if err != nil {
			t.Fatal(err)
		}
		heap := debug.SetMemoryLimit(-1)
		if each != total/2 || heap != total-2*outsideHeap(each, 0) || heap < total/2 {
			t.Errorf("of %d bytes each node may take %d, and the heap %d", total, each, heap)
		}
	}
	check(1 << 30)
	t.Setenv("GOMEMLIMIT", "")
	if there := memoryMax(os.DirFS("/")); there > 0 {
		check(there / 100 * memoryPercent)
	}
}

// TestCacheIsSetAside: a cache that the user sets is taken from the memory of everything else.
func TestCacheIsSetAside(t *testing.T) {
	const total, cache = 1812 << 20, 1000 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(total))
	t.Setenv("GOGC", "100")
	t.Setenv("GOMEMLIMIT", "1812MiB")
	if _, err := shareMemory(1, cache+1); err == nil {
		t.Error("a cache that leaves too little is accepted")
	}
	rest, err := shareMemory(1, cache)
	if err != nil || rest != restBytesLeast {
		t.Errorf("beside the cache there are %d bytes: %v", rest, err)
	}
	// With cgo the cache is outside of the heap.
	if heap := debug.SetMemoryLimit(-1); heap != total && (heap >= total-cache || heap < rest) {
		t.Errorf("of %d bytes the heap may take %d", total, heap)
	}
}

// TestAdviceForTheCache: with the memory that the manual advises for a cache, all else has
// as much as in a container of 1 GiB.
func TestAdviceForTheCache(t *testing.T) {
	const usual = 1 << 30
	for _, cache := range []int64{8 << 20, 512 << 20, 2 << 30, 1 << 40} {
		rest, err := besideCache((usual+2*cache)/100*memoryPercent, cache)
		if err != nil || rest < usual/100*memoryPercent {
			t.Errorf("beside a cache of %d bytes there are %d: %v", cache, rest, err)
		}
	}
}

func TestMemoryMax(t *testing.T) {
	const machine = "MemTotal:        8388608 kB\nMemFree:         1048576 kB\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"nothing":  {nil, 0},
		"no limit": {map[string]string{"proc/meminfo": machine}, 8 << 30},
		"version 2": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "0::/pods/a\n",
			"sys/fs/cgroup/pods/a/memory.max": "max\n",
			"sys/fs/cgroup/pods/memory.max":   "1073741824\n",
		}, 1 << 30},
		"throttled": {map[string]string{
			"proc/self/cgroup": "0::/system.slice/miruvor.service\n",
			"sys/fs/cgroup/system.slice/miruvor.service/memory.max":  "1073741824\n",
			"sys/fs/cgroup/system.slice/miruvor.service/memory.high": "536870912\n",
		}, 512 << 20},
		"version 2, in a container": {map[string]string{
			"proc/self/cgroup":         "0::/\n",
			"sys/fs/cgroup/memory.max": "1073741824\n",
		}, 1 << 30},
		"version 1, in a container": {map[string]string{
			"proc/meminfo":     machine,
			"proc/self/cgroup": "5:cpu,cpuacct:/docker/1\n4:memory:/docker/1\n0::/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "1073741824\n",
		}, 1 << 30},
		"version 1, a parent": {map[string]string{
			"proc/self/cgroup": "4:memory:/pods/a\n",
			"sys/fs/cgroup/memory/pods/a/memory.limit_in_bytes": "2147483648\n",
			"sys/fs/cgroup/memory/pods/memory.limit_in_bytes":   "1073741824\n",
		}, 1 << 30},
		"version 1, a hidden parent": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "4:memory:/ecs/task/a\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
			"sys/fs/cgroup/memory/memory.stat": "cache 4096\n" +
				"hierarchical_memory_limit 1073741824\nhierarchical_memsw_limit 2147483648\n",
		}, 1 << 30},
		"version 1, no limit": {map[string]string{
			"proc/meminfo": machine, "proc/self/cgroup": "4:memory:/\n",
			"sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
		}, 8 << 30},
	} {
		files := fstest.MapFS{}
		for path, text := range c.files {
			files[path] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := memoryMax(files); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestMemoryUnderUlimit(t *testing.T) {
	for soft, want := range map[string]int64{"3000": 1500, "unlimited": 0} {
		limits := "Max file size  9  9  bytes\nMax data size  " + soft + "  unlimited  bytes\n"
		root := fstest.MapFS{"proc/self/limits": {Data: []byte(limits)}}
		if got := memoryMax(root) / 100 * memoryPercent; got != want {
			t.Errorf("with a limit of %s a server gets %d bytes", soft, got)
		}
	}
}
