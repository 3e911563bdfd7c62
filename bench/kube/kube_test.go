package main

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/bench/etcdstore"
)

// TestLoadOnEtcd: etcd answers everything that the load asks, and the load misses no event.
func TestLoadOnEtcd(t *testing.T) {
	server, err := etcdstore.StartServer(t.Context(), t.TempDir(), false, "")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	a, err := newAPIServer(t.Context(), server.Client().Endpoints())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := a.close(); err != nil {
			t.Error(err)
		}
	}()
	p := newPopulation(3)
	if err := a.fill(t.Context(), p, 20); err != nil {
		t.Fatal(err)
	}
	before := a.figures.Load().counts[write]
	if want := 20 * (2 + 3); before != want {
		t.Errorf("%d writes made 20 nodes, want %d", before, want)
	}
	for _, task := range tasks(a, p) {
		for i := range 2 {
			if err := task.do(t.Context(), i); err != nil {
				t.Errorf("%s: %v", task.name, err)
			}
		}
	}
	if err := a.hearAll(t.Context()); err != nil {
		t.Fatal(err)
	}
	f := a.figures.Load()
	f.mu.Lock()
	defer f.mu.Unlock()
	// Each write brings an event; a deletion has no value that could tell its age.
	if deleted := 2; f.errs > 0 || f.counts[delivery] != f.counts[write]-deleted {
		t.Errorf("%d events of %d writes, %v", f.counts[delivery], f.counts[write], f.first)
	}
}

// TestTasksKeepTheirPace: a task that hangs does not delay the next time.
func TestTasksKeepTheirPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var done atomic.Int64
		began := time.Now()
		slow := task{perSecond: 100, do: func(context.Context, int) error {
			time.Sleep(time.Second)
			done.Add(1)
			return nil
		}}
		slow.repeat(t.Context(), newFigures(), 200*time.Millisecond)
		if took := time.Since(began); done.Load() != 20 || took > 1200*time.Millisecond {
			t.Errorf("%d times in %v, want 20 in 1.2 s", done.Load(), took)
		}
	})
}

func TestObjectivesThatAreMissed(t *testing.T) {
	f := newFigures()
	f.add(write, 10*time.Millisecond)
	f.add(read, 10*time.Millisecond)
	f.add(list, 20*time.Second)
	if r := f.row(time.Second); len(r.Missed) != 0 || r.WritesPerSecond != 1 {
		t.Errorf("%+v", r)
	}
	f.add(write, 2*time.Second)
	f.add(read, 2*time.Second)
	f.add(list, 40*time.Second)
	f.failed(context.Canceled)
	if r := f.row(time.Second); len(r.Missed) != 4 {
		t.Errorf("missed: %q", r.Missed)
	}
}

func TestOptionsThatAreRefused(t *testing.T) {
	for args, want := range map[string]string{
		"--systems redis":     "redis",
		"--nodes 10,x":        "not a number",
		"--nodes 10,5":        "ascending",
		"--nodes 0":           "1 to",
		"--pods 0":            "--pods",
		"--length 10ms":       "--length",
		"--nodes 10 surplus":  "surplus",
		"--nodes 1,100000000": "1 to",
	} {
		if _, err := parse(strings.Fields(args)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
	if o, err := parse(nil); err != nil || len(o.nodes) == 0 {
		t.Errorf("defaults: %v", err)
	}
}
