package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Cgroup is a control group with a limit of memory, and no swap. Its maker removes it.
type Cgroup struct {
	dir   string
	files cgroupFiles
}

// cgroupFiles has the names of one version of cgroups.
type cgroupFiles struct {
	limit, swap, events string
	// own is the line of memory.stat with the memory that the kernel can't reclaim.
	own string
}

var (
	cgroupV1 = cgroupFiles{"memory.limit_in_bytes", "memory.swappiness", "memory.oom_control", "rss"}
	cgroupV2 = cgroupFiles{"memory.max", "memory.swap.max", "memory.events", "anon"}
)

// OwnCgroup returns the directory of this process's memory cgroup.
func OwnCgroup() (dir string, _ error) {
	groups, err := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch controllers, group, _ := strings.Cut(rest, ":"); {
		case slices.Contains(strings.Split(controllers, ","), "memory"):
			return filepath.Join("/sys/fs/cgroup/memory", group), nil
		case controllers == "":
			dir = filepath.Join("/sys/fs/cgroup", group)
		}
	}
	if dir == "" && err == nil {
		err = errors.New("cluster: this process is in no memory cgroup")
	}
	return dir, err
}

// NewCgroup makes a cgroup below another one, which it does not change. With version 2, that must
// have the memory controller in its cgroup.subtree_control.
func NewCgroup(parent string, limitBytes int64) (*Cgroup, error) {
	dir, err := os.MkdirTemp(parent, "miruvor-")
	if err != nil {
		return nil, fmt.Errorf("cluster: %w", err)
	}
	for _, files := range []cgroupFiles{cgroupV1, cgroupV2} {
		g := &Cgroup{dir, files}
		if err = g.set(files.limit, limitBytes); errors.Is(err, fs.ErrNotExist) {
			continue
		}
		// A kernel without swap has no such file.
		if failed := g.set(files.swap, 0); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
		if err != nil {
			return nil, errors.Join(err, g.Remove())
		}
		return g, nil
	}
	err = fmt.Errorf("cluster: the cgroups below %s have no memory controller", parent)
	return nil, errors.Join(err, os.Remove(dir))
}

func (g *Cgroup) set(file string, value int64) error {
	f, err := os.OpenFile(filepath.Join(g.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

// get returns the number in a named line of a file.
func (g *Cgroup) get(file, name string) (int64, error) {
	text, err := os.ReadFile(filepath.Join(g.dir, file))
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+" "); ok {
			return strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, fmt.Errorf("cluster: %s of %s has no %s", file, g.dir, name)
}

// Confine returns a command that enters the cgroup, and then becomes cmd. So the program finds its
// limit when it starts.
func (g *Cgroup) Confine(cmd *exec.Cmd) *exec.Cmd {
	enter := []string{"-c", `echo $$ >"$0" && exec "$@"`, filepath.Join(g.dir, "cgroup.procs")}
	confined := exec.Command("sh", slices.Concat(enter, []string{cmd.Path}, cmd.Args[1:])...)
	confined.Env = cmd.Env
	return confined
}

// Kills returns how many processes the kernel has killed at the limit.
func (g *Cgroup) Kills() (int64, error) { return g.get(g.files.events, "oom_kill") }

// OwnBytes returns the memory of its processes, without files and the kernel's.
func (g *Cgroup) OwnBytes() (int64, error) { return g.get("memory.stat", g.files.own) }

// Remove removes the cgroup. Its processes must have ended.
func (g *Cgroup) Remove() error { return os.Remove(g.dir) }
