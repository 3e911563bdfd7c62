package nodetest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// cluster is a cluster of processes.
type cluster struct {
	t         *testing.T
	processes []*process
	// client uses all nodes.
	client *httpclient.Client
}

// process is a node, with the settings to restart it.
type process struct {
	*processes.Process
	name, dir, endpoint string
	args, env           []string
	// program is the path of another release, "" for the test binary.
	program string
	// output is the output since the last start.
	output *processes.Output
	client *httpclient.Client
}

// newProcess returns a process that runs the test binary as the miruvor command.
func newProcess(p process) *process {
	p.output = &processes.Output{}
	p.Process = &processes.Process{Command: func() (*exec.Cmd, error) {
		exe, err := os.Executable()
		cmd := exec.Command(cmp.Or(p.program, exe), p.args...)
		p.output = &processes.Output{}
		cmd.Env = append(append(os.Environ(), processVariable+"=1"), p.env...)
		cmd.Stdout, cmd.Stderr = p.output, p.output
		return cmd, err
	}}
	return &p
}

// startCluster starts three nodes with shards that are split at some keys.
func startCluster(t *testing.T, splitAt ...string) *cluster {
	t.Helper()
	return startClusterOf(t, "", splitAt...)
}

// startClusterOf is startCluster with the program of another release.
func startClusterOf(t *testing.T, program string, splitAt ...string) *cluster {
	t.Helper()
	c := planCluster(t, program, splitAt...)
	c.startAll()
	return c
}

// planCluster is startClusterOf without the start.
func planCluster(t *testing.T, program string, splitAt ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	dir := t.TempDir()
	var members, endpoints []string
	for i := range 3 {
		peer, client := freeAddr(t), freeAddr(t)
		name := fmt.Sprintf("n%d", i+1)
		members = append(members, name+"="+peer)
		endpoints = append(endpoints, client)
		c.processes = append(c.processes, newProcess(process{
			name: name, dir: filepath.Join(dir, name), endpoint: client, program: program,
			args: []string{
				"start", "--name", name, "--data", filepath.Join(dir, name), "--client", client,
				"--peer", peer, "--initial-shards", fmt.Sprint(len(splitAt) + 1),
			},
			client: newClient(t, client),
		}))
	}
	c.client = newClient(t, endpoints...)
	for i, p := range c.processes {
		p.args = append(p.args, "--initial-cluster", strings.Join(members, ","))
		if len(splitAt) > 0 {
			p.args = append(p.args, "--split-at", strings.Join(splitAt, ","))
		}
		t.Cleanup(func() { c.kill(i) })
	}
	return c
}

func (c *cluster) startAll() {
	c.t.Helper()
	for i := range c.processes {
		c.start(i)
	}
	c.awaitReady(0, 1, 2)
}

func freeAddr(t *testing.T) string {
	t.Helper()
	address, err := processes.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

func newClient(t *testing.T, endpoints ...string) *httpclient.Client {
	t.Helper()
	c, err := httpclient.New(httpclient.Options{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func (c *cluster) start(i int) {
	c.t.Helper()
	if err := c.processes[i].Start(); err != nil {
		c.t.Fatal(err)
	}
}

// kill kills a process with SIGKILL, and waits until it is gone.
func (c *cluster) kill(i int) {
	p := c.processes[i]
	p.Kill()
	if i := strings.Index(p.output.String(), "panic:"); i >= 0 {
		c.t.Errorf("%s panicked:\n%s", p.name, p.output.String()[i:])
	}
}

// terminate asks a process to stop and waits until it has.
func (c *cluster) terminate(i int) {
	c.t.Helper()
	p := c.processes[i]
	if err := p.End(syscall.SIGTERM); err != nil {
		c.t.Errorf("%s does not end well: %v\n%s", p.name, err, p.output)
	}
}

func (c *cluster) signal(i int, s syscall.Signal) {
	c.t.Helper()
	if err := c.processes[i].Signal(s); err != nil {
		c.t.Fatalf("signal %v to %s: %v", s, c.processes[i].name, err)
	}
}

// awaitReady polls until nodes are ready.
func (c *cluster) awaitReady(nodes ...int) {
	c.t.Helper()
	for _, i := range nodes {
		p := c.processes[i]
		await(c.t, p.name+" to be ready", func(ctx context.Context) error {
			st, err := p.client.Status(ctx)
			if err == nil && !st.Ready {
				err = fmt.Errorf("it waits for %s", st.Waiting)
			}
			if err != nil {
				err = fmt.Errorf("%w%s", err, c.outputs())
			}
			return err
		})
	}
}

// outputs returns the output of all processes.
func (c *cluster) outputs() string {
	var b strings.Builder
	for _, p := range c.processes {
		fmt.Fprintf(&b, "\n%s said:\n%s", p.name, p.output)
	}
	return b.String()
}

// leader returns the process that leads a shard, as some node reports it.
func (c *cluster) leader(shard kv.ShardID) int {
	c.t.Helper()
	found := -1
	await(c.t, fmt.Sprintf("a leader of shard %v", shard), func(ctx context.Context) error {
		st, err := c.client.Status(ctx)
		for _, s := range st.Shards {
			if s.ID == shard && s.Leader != 0 {
				found = int(s.Leader) - 1
				return nil
			}
		}
		return fmt.Errorf("none in %+v, %w", st.Shards, err)
	})
	return found
}

// check stops all nodes and checks their directories.
func (c *cluster) check() {
	c.t.Helper()
	for i, p := range c.processes {
		c.terminate(i)
		problems, err := repair.Check(p.dir, nil)
		if err != nil || len(problems) > 0 {
			c.t.Errorf("%s: %v, %v", p.name, problems, err)
		}
	}
}

// await polls until done returns nil, with enough time for a slow machine.
func await(t *testing.T, what string, done func(ctx context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for err := done(ctx); err != nil; err = done(ctx) {
		select {
		case <-ctx.Done():
			t.Fatalf("waiting for %s: %v", what, err)
		case <-tick.C:
		}
	}
}
