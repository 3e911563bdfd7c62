package alerttest

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

// patience bounds each wait. Only a test that fails uses it up.
const patience = 2 * time.Minute

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// trial is a test that notes the alerts for which it waits.
type trial struct {
	*testing.T
	tried *sync.Map
}

// await calls try until it succeeds.
func (t trial) await(try func() error) {
	t.Helper()
	for began := time.Now(); ; <-time.After(500 * time.Millisecond) {
		if err := try(); err == nil {
			return
		} else if time.Since(began) > patience {
			t.Fatal(err)
		}
	}
}

// repeat calls step with pauses, until stop is called or the test ends.
func (t trial) repeat(pause time.Duration, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ; ctx.Err() == nil; <-time.After(pause) {
			step()
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// member is a node and its process.
type member struct {
	processes.Process
	name, dir, client, peer, metrics string
	flags                            []string
	faults                           faults
	log                              processes.Output
}

// cluster is one job of Prometheus.
type cluster struct {
	trial
	nodes []*member
	// first is a scrape from before any fault.
	first scrape
}

func (t trial) cluster(size int, flags ...string) *cluster {
	c, address := &cluster{trial: t}, func() string { return must(processes.FreeAddress()) }
	var members []string
	for i := range size {
		n := &member{
			name: fmt.Sprint("n", i+1), dir: t.TempDir(),
			client: address(), peer: address(), metrics: address(),
		}
		c.nodes, members = append(c.nodes, n), append(members, n.name+"="+n.peer)
	}
	for _, n := range c.nodes {
		n.flags = slices.Concat([]string{
			"start", "--name", n.name, "--data", n.dir, "--client", n.client, "--peer", n.peer,
			"--metrics", n.metrics, "--initial-cluster", strings.Join(members, ","),
		}, flags)
		n.Command = func() (*exec.Cmd, error) {
			cmd := program("node", n.flags...)
			cmd.Stderr = &n.log
			return cmd, nil
		}
		n.start()
		t.Cleanup(func() {
			if n.Kill(); t.Failed() {
				log := n.log.String()
				t.Logf("the log of %s ends:\n%s", n.name, log[max(len(log)-2000, 0):])
			}
		})
	}
	c.awaitReady()
	c.first = c.scrape()
	return c
}

func program(role string, args ...string) *exec.Cmd {
	cmd := exec.Command(must(os.Executable()), args...)
	cmd.Env = []string{roleVariable + "=" + role, "GOMAXPROCS=1", "GOMEMLIMIT=256MiB"}
	return cmd
}

func (n *member) start() {
	must(0, n.Start())
	n.suffer(n.faults)
}

func (n *member) suffer(f faults) {
	n.faults = f
	must(0, json.NewEncoder(n).Encode(f))
}

func (c *cluster) awaitReady() {
	c.Helper()
	for _, n := range c.nodes {
		c.await(func() error { return request("GET", n.metrics+"/readyz", "", io.Discard) })
	}
}

// run calls a command of miruvor at the first node, until it succeeds.
func (c *cluster) run(args ...string) {
	c.Helper()
	c.await(func() error {
		cmd := program("command", append(args, "--endpoints", c.nodes[0].client)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%v: %w: %s", args, err, out)
		}
		return nil
	})
}

// write keeps putting a value at the first node, whatever that answers. user is "" or
// "NAME:PASSWORD@".
func (c *cluster) write(user string, bytes int) (stop func()) {
	value := make([]byte, bytes)
	must(rand.Read(value))
	return c.repeat(200*time.Millisecond, func() {
		_ = request("PUT", user+c.nodes[0].client+"/v1/kv/written", string(value), io.Discard)
	})
}

// client has the default timeout of Prometheus.
var client = &http.Client{
	Timeout:   10 * time.Second,
	Transport: &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 1000},
}

func request(method, url, body string, answer io.Writer) error {
	resp, err := client.Do(must(http.NewRequest(method, "http://"+url, strings.NewReader(body))))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err = io.Copy(answer, resp.Body); resp.StatusCode >= 300 {
		return fmt.Errorf("%s: %s", url, resp.Status)
	}
	return err
}

// leads reports whether a node leads the system shard.
func (n *member) leads() bool {
	return n.scrape()[n.series("miruvor_shard_leading", `shard="s0"`)] == 1
}
