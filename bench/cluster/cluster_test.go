package cluster

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPortsAreFreeAndDifferent(t *testing.T) {
	c := &Cluster{System: shell(""), dir: t.TempDir()}
	var ports []string
	for i := range 25 {
		m, err := c.plan(i)
		if err != nil {
			t.Fatal(err)
		}
		ports = append(ports, m.Client, m.Peer)
	}
	slices.Sort(ports)
	if len(slices.Compact(slices.Clone(ports))) != 50 {
		t.Errorf("twice the same: %v", ports)
	}
	for _, address := range ports {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Errorf("%s is not free: %v", address, err)
			continue
		}
		_ = l.Close()
	}
}

func TestCommands(t *testing.T) {
	all := []Member{
		{Name: "n1", Dir: "d1", Client: "h:1", Peer: "h:2"},
		{Name: "n2", Dir: "d2", Client: "h:3", Peer: "h:4"},
	}
	etcd := strings.Join(Etcd{Binary: "etcd"}.Command(all[1], all).Args, " ")
	for _, want := range []string{
		"--name n2 --data-dir d2", "--advertise-client-urls http://h:3",
		"--initial-cluster n1=http://h:2,n2=http://h:4",
	} {
		if !strings.Contains(etcd, want) {
			t.Errorf("%q lacks %q", etcd, want)
		}
	}
	system := Miruvor{Binary: "m", SplitAt: []string{"4", "8"}, Flags: []string{"--pprof"}}
	miruvor := strings.Join(system.Command(all[0], all).Args, " ")
	for _, want := range []string{
		"m start --name n1 --data d1 --client h:1 --peer h:2", "--initial-cluster n1=h:2,n2=h:4",
		"--initial-shards 3 --split-at 4,8 --pprof",
	} {
		if !strings.Contains(miruvor, want) {
			t.Errorf("%q lacks %q", miruvor, want)
		}
	}
	one := Miruvor{}.Command(all[0], all).Args
	if !slices.Contains(one, "1") || slices.Contains(one, "--split-at") {
		t.Errorf("one shard: %q", one)
	}
}

// shell is a system whose nodes are scripts.
type shell string

// What is built is in no node's way.
func TestBinariesHaveTheirOwnDirectory(t *testing.T) {
	for _, s := range []System{Etcd{}, Miruvor{}} {
		if s.Name() == bin {
			t.Errorf("the nodes of %s are where the binaries are", s.Name())
		}
	}
}

func (shell) Name() string { return "shell" }

func (s shell) Command(Member, []Member) *exec.Cmd { return exec.Command("sh", "-c", string(s)) }

func TestProcessesThatEnd(t *testing.T) {
	_, err := Start(shell("seq 9 >&2; exit 3"), t.TempDir(), 3)
	if err == nil || !strings.Contains(err.Error(), "exit status 3\n5\n6\n7\n8\n9") {
		t.Errorf("nodes that don't start: %v", err)
	}
}

func TestCPUOfDeadProcessesIsAnError(t *testing.T) {
	p, err := start(exec.Command("true"), Member{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	<-p.Done()
	c := &Cluster{processes: []*process{p}}
	if _, err := c.CPU(); err == nil {
		t.Error("a process that ended has CPU time")
	}
	if err := c.Stop(); err != nil {
		t.Error(err)
	}
}

func TestCPUGrows(t *testing.T) {
	p, err := start(exec.Command("sh", "-c", "while :; do :; done"), Member{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	c := &Cluster{processes: []*process{p}}
	machine, err := MachineCPU()
	if err != nil {
		t.Fatal(err)
	}
	for used := time.Duration(0); used < 5*tick; {
		if used, err = c.CPU(); err != nil {
			t.Fatal(err)
		}
	}
	now, err := MachineCPU()
	if err != nil || now < machine+2*tick {
		t.Errorf("machine at work from %v to %v, %v", machine, now, err)
	}
	if err := c.Stop(); err != nil {
		t.Error(err)
	}
}

// asNode in the environment has the test's binary be a node of the system listener.
const asNode = "BENCH_CLUSTER_NODE"

func TestMain(m *testing.M) {
	if os.Getenv(asNode) == "" {
		os.Exit(m.Run())
	}
	if err := listen(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// listen notes the flags in the directory, and listens until the process ends.
func listen(dir, address string, flags []string) error {
	f, err := os.OpenFile(filepath.Join(dir, "starts"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, flags)
	l, err2 := net.Listen("tcp", address)
	if err := errors.Join(err, err2, f.Close()); err != nil {
		return err
	}
	for {
		if _, err := l.Accept(); err != nil {
			return err
		}
	}
}

// listener is a system whose nodes count their starts in their directory.
type listener struct{}

func (listener) Name() string { return "listener" }

func (listener) Command(m Member, _ []Member) *exec.Cmd {
	cmd := exec.Command(os.Args[0], m.Dir, m.Client, "first")
	cmd.Env = append(os.Environ(), asNode+"=1")
	return cmd
}

func TestMembersRestart(t *testing.T) {
	c, err := Start(listener{}, t.TempDir(), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Stop() }()
	if err := errors.Join(c.Kill(0), c.Restart(0, "second")); err != nil {
		t.Fatal(err)
	}
	starts, err := os.ReadFile(filepath.Join(c.members[0].Dir, "starts"))
	if err != nil || string(starts) != "[first]\n[first second]\n" {
		t.Errorf("%q, %v", starts, err)
	}
	if err := errors.Join(c.Kill(0), c.Wipe(0), c.Restart(0)); err != nil {
		t.Fatal(err)
	}
	starts, err = os.ReadFile(filepath.Join(c.members[0].Dir, "starts"))
	if err != nil || string(starts) != "[first]\n" {
		t.Errorf("with an empty directory: %q, %v", starts, err)
	}
}
