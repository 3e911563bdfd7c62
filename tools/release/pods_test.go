package main

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// pods are processes with an address of loopback for each.
type pods struct {
	t            *testing.T
	dir, product string
	// args is the command line of the chart, zones has the label of each pod.
	args, zones []string
	// ports are free for client, peer and metrics.
	ports   [3]string
	running map[int]*exec.Cmd
}

func newPods(t *testing.T, args []string, zones ...string) *pods {
	t.Helper()
	p := &pods{t: t, dir: t.TempDir(), args: args, zones: zones, running: map[int]*exec.Cmd{}}
	p.product = filepath.Join(p.dir, "miruvor")
	build := exec.Command("go", "build", "-buildvcs=false", "-o", p.product, ".")
	build.Dir = "../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for i := range p.ports {
		l, err := net.Listen("tcp", p.host(0)+":0")
		if err != nil {
			t.Skipf("this system has no other addresses of loopback: %v", err)
		}
		defer l.Close()
		_, p.ports[i], _ = net.SplitHostPort(l.Addr().String())
	}
	t.Cleanup(func() {
		for i := range p.running {
			p.kill(i)
			t.Log(p.log(i))
		}
	})
	return p
}

func (p *pods) host(i int) string { return fmt.Sprintf("127.0.7.%d", i+1) }

func (p *pods) data(i int) string { return filepath.Join(p.dir, fmt.Sprint(i)) }

// command returns a command line as Kubernetes would write it for a pod.
func (p *pods) command(i int, args []string) *exec.Cmd {
	expanded := strings.NewReplacer("$(POD)", fmt.Sprintf("miruvor-%d", i), "$(ZONE)", p.zones[i],
		"/var/lib/miruvor", p.data(i), "=:", "="+p.host(i)+":", `"`, "",
	).Replace(strings.Join(args, "\n"))
	places := []string{
		"miruvor.db.svc", p.host(i),
		":2379", ":" + p.ports[0], ":2380", ":" + p.ports[1], ":2381", ":" + p.ports[2],
	}
	for j := range p.zones {
		places = append(places, fmt.Sprintf("miruvor-%d.miruvor-peers.db.svc", j), p.host(j))
	}
	expanded = strings.NewReplacer(places...).Replace(expanded)
	return exec.Command(p.product, strings.Split(expanded, "\n")...)
}

// start runs a pod with an initial-cluster-state, at most until the test ends.
func (p *pods) start(i int, state string) {
	p.t.Helper()
	log, err := os.Create(p.data(i) + ".log")
	if err != nil {
		p.t.Fatal(err)
	}
	defer log.Close()
	cmd := p.command(i, p.args)
	cmd.Env, cmd.Stderr = append(os.Environ(), "MIRUVOR_INITIAL_CLUSTER_STATE="+state), log
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.running[i] = cmd
}

func (p *pods) kill(i int) {
	_ = p.running[i].Process.Kill() // it may have ended
	_ = p.running[i].Wait()
}

func (p *pods) log(i int) string {
	text, _ := os.ReadFile(p.data(i) + ".log")
	return string(text)
}

// run runs a command that asks a pod.
func (p *pods) run(i int, args ...string) (string, error) {
	cmd := p.command(i, args)
	cmd.Env = append(os.Environ(), "MIRUVOR_ENDPOINTS="+p.host(i)+":"+p.ports[0])
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// areReady reports whether the cluster has exactly so many nodes, and all are ready.
func (p *pods) areReady(nodes int) bool {
	out, err := p.run(0, "status", "-o", "json")
	return err == nil && strings.Count(out, `"condition"`) == nodes &&
		strings.Count(out, `"condition":"ready"`) == nodes
}

func (p *pods) await(what string, done func() bool) {
	p.t.Helper()
	for begin := time.Now(); !done(); <-time.After(200 * time.Millisecond) {
		if time.Since(begin) > 2*time.Minute {
			status, _ := p.run(1, "status")
			p.t.Fatalf("waited in vain for %s\n%s", what, status)
		}
	}
}

func (p *pods) awaitStopped(i int) {
	p.t.Helper()
	p.await("a pod to stop", func() bool { return strings.Contains(p.log(i), "is stopped") })
}
