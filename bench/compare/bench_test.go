package main

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
	"github.com/miruvor/miruvor/bench/report"
)

// idle is a system whose nodes do nothing; the test listens for them.
type idle struct {
	t    *testing.T
	name string
}

func (s idle) Name() string { return s.name }

func (s idle) Command(m cluster.Member, _ []cluster.Member) *exec.Cmd {
	listener, err := net.Listen("tcp", m.Client)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = listener.Close() })
	return exec.Command("sleep", "60")
}

// scripted is a client that answers at once.
type scripted struct {
	name  string
	calls *[]string
	count int64
	err   error
}

func (c *scripted) Fill(context.Context) error { return c.err }
func (c *scripted) Close() error               { return nil }

func (c *scripted) Run(_ context.Context, w *load.Workload, _ time.Duration) (*load.Result, error) {
	*c.calls = append(*c.calls, c.name+" "+w.Name)
	result := &load.Result{Elapsed: 2 * time.Second, ClientCPU: 3 * time.Second}
	for range c.count {
		result.Latency.Add(0)
	}
	return result, c.err
}

func newTestBench(t *testing.T, clients ...*scripted) *bench {
	t.Helper()
	o, err := parse([]string{"--rounds", "2", "--rows", "get,put", "--dir", t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBench(o)
	if err != nil {
		t.Fatal(err)
	}
	b.report = newReport(o, report.Host{}, b.workloads)
	for _, client := range clients {
		c, err := cluster.Start(idle{t, client.name}, o.dir, o.nodes)
		if err != nil {
			t.Fatal(err)
		}
		b.servers = append(b.servers, &server{Cluster: c, client: client})
	}
	t.Cleanup(func() {
		if err := b.close(); err != nil {
			t.Error(err)
		}
	})
	return b
}

func TestSlicesAlternate(t *testing.T) {
	var calls []string
	b := newTestBench(t,
		&scripted{name: "miruvor", calls: &calls, count: 6000},
		&scripted{name: "etcd", calls: &calls, count: 1000})
	if err := b.rounds(t.Context()); err != nil {
		t.Fatal(err)
	}
	round := []string{"miruvor get", "etcd get", "miruvor put", "etcd put"}
	if want := slices.Concat(round, round); !slices.Equal(calls, want) {
		t.Errorf("slices %q, want %q", calls, want)
	}
	for _, row := range b.report.Rows {
		for i, want := range []report.Sample{
			{PerSecond: 3000, ClientCPUus: 500},
			{PerSecond: 500, ClientCPUus: 3000},
		} {
			// Nodes that sleep may have cost a tick.
			got := row.Results[i].Median
			got.ServerCPUus, got.BusiestCPUus, got.OtherCPUs, got.RelativeCPU = 0, 0, 0, 0
			if got.OwnBytes == 0 || got.ResidentBytes <= got.OwnBytes {
				t.Errorf("%s: the memory of %+v", row.Name, got)
			}
			got.ResidentBytes, got.OwnBytes, got.ReadBytes = 0, 0, 0
			if got != want || len(row.Results[i].Rounds) != 2 {
				t.Errorf("%s: %+v, want %+v", row.Name, got, want)
			}
		}
	}
}

// TestSizes: what nodes hold in memory and write to disk is in the report.
func TestSizes(t *testing.T) {
	b := newTestBench(t, &scripted{name: "miruvor"})
	before, err := b.servers[0].DiskBytes()
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"engine", "log"} {
		dir := filepath.Join(b.options.dir, "miruvor", "n1", part)
		err := errors.Join(os.MkdirAll(dir, 0o700),
			os.WriteFile(filepath.Join(dir, "file"), make([]byte, 5000), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := b.sizes(); err != nil {
		t.Fatal(err)
	}
	size := b.report.Sizes[0]
	if size.DiskBytes != before+5000 {
		t.Errorf("%+v", size)
	}
}

func TestFailedSlicesEndTheComparison(t *testing.T) {
	for name, client := range map[string]*scripted{
		"no leader": {name: "etcd", err: errors.New("no leader")},
		"no answer": {name: "etcd"},
	} {
		client.calls = new([]string)
		err := newTestBench(t, client).rounds(t.Context())
		if err == nil || !strings.Contains(err.Error(), name) || len(*client.calls) != 1 {
			t.Errorf("%s: %v after %d slices", name, err, len(*client.calls))
		}
	}
}
