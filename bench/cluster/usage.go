package cluster

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

// ticks of /proc are hundredths of a second on all of Linux' architectures.
const tick = 10 * time.Millisecond

// CPU is the user and system time that all processes of the cluster have used.
func (c *Cluster) CPU() (time.Duration, error) {
	each, err := c.NodeCPU()
	sum := time.Duration(0)
	for _, used := range each {
		sum += used
	}
	return sum, err
}

// NodeCPU is the user and system time of each process. The ticks of /proc are too coarse for one
// of many nodes.
func (c *Cluster) NodeCPU() ([]time.Duration, error) {
	each := make([]time.Duration, len(c.processes))
	for i, p := range c.processes {
		pid := p.PID()
		if pid == 0 {
			return nil, fmt.Errorf("cluster: node %d: %w", i+1, processes.ErrNotRunning)
		}
		var used unix.Timespec
		clock := int32(^pid<<3 | 2) // what clock_getcpuclockid(3) returns on Linux
		if err := unix.ClockGettime(clock, &used); err != nil {
			return nil, fmt.Errorf("cluster: CPU time of node %d: %w", i+1, err)
		}
		each[i] = time.Duration(used.Nano())
	}
	return each, nil
}

// A node is idle if it uses at most idleCPU in idleWindow. AwaitIdle gives up after idleTimeout.
const (
	idleWindow  = 300 * time.Millisecond
	idleCPU     = idleWindow / 20
	idleTimeout = 10 * time.Minute
)

// AwaitIdle waits for a least time, and then until the nodes have ended their background work.
func (c *Cluster) AwaitIdle(ctx context.Context, least time.Duration) error {
	began := time.Now()
	for time.Since(began) < least+idleTimeout {
		before, err := c.CPU()
		time.Sleep(idleWindow)
		after, err2 := c.CPU()
		if err := errors.Join(err, err2, ctx.Err()); err != nil {
			return err
		}
		if time.Since(began) >= least && after-before <= time.Duration(len(c.processes))*idleCPU {
			return nil
		}
	}
	return fmt.Errorf("cluster: %s is still busy after %v", c.System.Name(), idleTimeout)
}

// MachineCPU is the time that all processors have been at work, for whatever process.
func MachineCPU() (time.Duration, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	line, _, _ := bytes.Cut(stat, []byte("\n"))
	fields := bytes.Fields(line)
	if len(fields) < 8 {
		return 0, fmt.Errorf("cluster: /proc/stat begins with %q", line)
	}
	// user, nice, system; then idle and iowait, which is no work; irq, softirq
	return sumTicks(fields[1], fields[2], fields[3], fields[6], fields[7])
}

func sumTicks(fields ...[]byte) (time.Duration, error) {
	sum := time.Duration(0)
	for _, f := range fields {
		ticks, err := strconv.ParseInt(string(f), 10, 64)
		if err != nil {
			return 0, err
		}
		sum += time.Duration(ticks) * tick
	}
	return sum, nil
}

// DiskBytes is what the data of all members takes on disk, in bytes. Their logs of the last
// writes don't count: they are as large however much is stored.
func (c *Cluster) DiskBytes() (int64, error) { return c.bytesWithout("log", "wal") }

// DirectoryBytes is DiskBytes with the logs.
func (c *Cluster) DirectoryBytes() (int64, error) { return c.bytesWithout() }

func (c *Cluster) bytesWithout(folders ...string) (int64, error) {
	sum := int64(0)
	for _, m := range c.members {
		err := filepath.WalkDir(m.Dir, func(_ string, e fs.DirEntry, err error) error {
			switch {
			case errors.Is(err, fs.ErrNotExist):
				return nil // gone meanwhile
			case err != nil:
				return err
			case e.IsDir() && slices.Contains(folders, e.Name()):
				return filepath.SkipDir
			case e.IsDir():
				return nil
			}
			info, err := e.Info()
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			if err == nil {
				sum += info.Size()
			}
			return err
		})
		if err != nil {
			return 0, err
		}
	}
	return sum, nil
}

// ReadBytes is what all processes have read by system calls, from files and sockets.
func (c *Cluster) ReadBytes() (sum int64, _ error) {
	for _, p := range c.processes {
		counts, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.PID()))
		var read int64
		if err == nil {
			_, err = fmt.Sscanf(string(counts), "rchar: %d", &read)
		}
		if err != nil {
			return 0, fmt.Errorf("cluster: bytes read: %w", err)
		}
		sum += read
	}
	return sum, nil
}

// Memory is what a process holds, in bytes. Own leaves out mapped files, such as its program.
type Memory struct{ Resident, Own int64 }

func (p *process) memory() (Memory, error) {
	statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", p.PID()))
	var size, resident, shared int64
	if err == nil {
		_, err = fmt.Sscan(string(statm), &size, &resident, &shared)
	}
	page := int64(os.Getpagesize())
	return Memory{resident * page, (resident - shared) * page}, err
}

// Resident is what each process of the cluster holds in memory, in bytes.
func (c *Cluster) Resident() (list []int64, _ error) {
	for _, p := range c.processes {
		m, err := p.memory()
		if err != nil {
			return nil, err
		}
		list = append(list, m.Resident)
	}
	return list, nil
}

// WatchMemory looks at all processes four times a second, until end returns the most that one held.
func (c *Cluster) WatchMemory() (end func() (Memory, error)) {
	var most Memory
	var failure error
	var watching sync.WaitGroup
	ended := make(chan struct{})
	watching.Go(func() {
		for ticks := time.Tick(time.Second / 4); ; {
			for _, p := range c.processes {
				m, err := p.memory()
				most = Memory{max(most.Resident, m.Resident), max(most.Own, m.Own)}
				failure = cmp.Or(failure, err)
			}
			select {
			case <-ticks:
			case <-ended:
				return
			}
		}
	})
	return func() (Memory, error) {
		close(ended)
		watching.Wait()
		return most, failure
	}
}

// PeakResident is the most that any one process of the cluster has held in memory, in bytes.
func (c *Cluster) PeakResident() (peak int64, _ error) {
	for _, p := range c.processes {
		own, err := peakResident(p.PID())
		if err != nil {
			return 0, err
		}
		peak = max(peak, own)
	}
	return peak, nil
}

func peakResident(pid int) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(status, []byte("VmHWM:"))
	var kib int64
	if _, err := fmt.Sscan(string(rest), &kib); err != nil {
		return 0, fmt.Errorf("cluster: VmHWM: %w", err)
	}
	return kib << 10, nil
}

// RunForPeak runs a command, and returns the most memory that it held until about a millisecond
// before its end, in bytes. The figure of wait4 would be at least that of this process.
func RunForPeak(cmd *exec.Cmd) (peak int64, _ error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	for ticks := time.Tick(time.Millisecond); ; {
		select {
		case <-ticks:
			now, _ := peakResident(cmd.Process.Pid) // it fails once the command has ended
			peak = max(peak, now)
		case err := <-ended:
			return peak, err
		}
	}
}
