package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
)

func TestOptionsThatAreRefused(t *testing.T) {
	for _, c := range []struct{ args, want string }{
		{"--systems etcd,redis", "redis"},
		{"--systems etcd,etcd", `"etcd" is there twice`},
		{"--systems old --build old=/bin/old", `"old" is there twice`},
		{"--commits HEAD,origin/main", "hash"},
		{"--rounds 0", "--rounds"},
		{"--seconds 0.01", "--seconds"},
		{"--nodes 0", "--nodes"},
		{"--shards 0", "--shards"},
		{"--clients 0", "--clients"},
		{"--rows page --keys 100 --range-keys 100", "--range-keys"},
		{"--watchers 0", "--watchers"},
		{"--sizes 3", "NODESxSHARDS"},
		{"--sizes 3x1,3x1", "twice"},
		{"--sizes 3x0", "--shards"},
		{"--sizes 3x9 --systems etcd", "one shard"},
		{"--sizes 3x9 --curve keys=10", "--curve"},
		{"--tenants", "etcd"},
		{"--tenants --systems miruvor --rows watched", "watched"},
		{"--sections tls", "--page"},
		{"--kill-leader --nodes 2", "three nodes"},
		{"--kill-leader --curve keys=10", "--curve"},
		{"surplus", "surplus"},
	} {
		_, err := parse(strings.Fields(c.args))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.args, err)
		}
	}
}

func TestRowsAreChosenInOrder(t *testing.T) {
	o, err := parse([]string{"--rows", "watch,put"})
	if err != nil {
		t.Fatal(err)
	}
	shape := &load.Shape{Keys: load.NewKeys(200), Clients: 8, RangeKeys: 10, Watchers: 5}
	workloads, err := o.workloads(shape)
	if err != nil {
		t.Fatal(err)
	}
	names := []string{workloads[0].Name, workloads[1].Name}
	if !slices.Equal(names, []string{"watch", "put"}) {
		t.Errorf("rows %v", names)
	}
	o.rows = []string{"scan"}
	if _, err := o.workloads(shape); err == nil {
		t.Error("a row that there isn't")
	}
}

// TestEnginesAreCompared: a variant of Miruvor is that program with flags of its own.
func TestEnginesAreCompared(t *testing.T) {
	o, err := parse([]string{
		"--systems", "pebble,rocksdb,memory", "--miruvor", "/bin/miruvor",
		"--miruvor-flags", "--workers 2",
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"pebble":  "--storage-engine pebble --workers 2",
		"rocksdb": "--storage-engine rocksdb --workers 2",
		"memory":  "--durability memory --workers 2",
	} {
		s, err := o.system(name)
		if err != nil {
			t.Fatal(err)
		}
		args := s.Command(cluster.Member{Name: "n1"}, nil).Args
		if s.Name() != name || args[0] != "/bin/miruvor" ||
			!strings.HasSuffix(strings.Join(args, " "), want) {
			t.Errorf("%s is %s: %q", name, s.Name(), args)
		}
	}
}

func TestDefaultsAreAccepted(t *testing.T) {
	o, err := parse(nil)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(o.systems, []string{"miruvor", "etcd"}) || o.measured.length != time.Minute {
		t.Errorf("%+v", o)
	}
}

func TestEachSystemRunsInEachSize(t *testing.T) {
	o, err := parse([]string{"--sizes", "3x1,6x9"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range o.subjects() {
		got = append(got, s.name+" "+size{s.nodes, s.shards}.String())
	}
	if want := []string{"miruvor 3x1", "miruvor 6x9", "etcd 3x1"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestCommitsReplaceTheDefaultSystems(t *testing.T) {
	for args, want := range map[string][]string{
		"--commits HEAD,9c5eeddf":          {"HEAD", "9c5eeddf"},
		"--commits HEAD --systems miruvor": {"miruvor", "HEAD"},
	} {
		o, err := parse(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(o.systems, want) {
			t.Errorf("%s: the systems are %v, want %v", args, o.systems, want)
		}
	}
}
