package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/load"
	"github.com/miruvor/miruvor/bench/report"
)

// options are the command's flags.
type options struct {
	systems  []string
	commits  []string // those of the systems that are commits
	rows     []string
	measured measured
	shape    shape
	curve    curve
	sizes    []size
	binaries map[string]string // by system; "" is built
	flags    []string          // Miruvor's, further ones
	etcdctl  string            // its path; "" is built
	withTLS  bool
	// mutualTLS implies withTLS.
	mutualTLS   bool
	killsLeader bool
	// certificates are those of all systems, once they are made.
	certificates *cluster.TLS
	layout
	dir      string
	out      string
	page     string
	sections []string // of the page; none means all
	profiles string
}

// layout is how a cluster is divided.
type layout struct {
	nodes      int
	shards     int
	idleShards int // further ones, without keys
	// tenants makes each of the shards a tenant, with all keys.
	tenants bool
	// split gives the key of the row counter a shard of its own, once the nodes run.
	split bool
	// roundTripMillis is added between the nodes.
	roundTripMillis int
	// linkMbit limits the link of each node, unless it is 0.
	linkMbit int
}

// measured is how long.
type measured struct {
	rounds int
	length time.Duration
	settle time.Duration
}

// shape is what is asked, and by how many.
type shape struct {
	keys        int
	keyBytes    int
	versions    int
	valueBytes  int
	podValues   bool
	clients     int
	rangeKeys   int
	watchers    int
	perEndpoint int // connections
}

// variants are ways to run Miruvor that can be compared, by flags of miruvor start.
var variants = map[string][]string{
	"miruvor": nil,
	"pebble":  {"--storage-engine", "pebble"},
	"rocksdb": {"--storage-engine", "rocksdb"},
	"os":      {"--durability", "os"},
	"memory":  {"--durability", "memory"},
}

// dropIn is the system that runs miruvor etcd.
const dropIn = "miruvor-etcd"

var systemNames = append(slices.Sorted(maps.Keys(variants)), dropIn, "etcd")

// takesEtcdFlags reports whether a system starts with etcd's flags, and so with one shard.
func takesEtcdFlags(system string) bool { return system == "etcd" || system == dropIn }

func parse(args []string) (*options, error) {
	o := &options{binaries: map[string]string{}}
	f := flag.NewFlagSet("compare", flag.ContinueOnError)
	systems := f.String("systems", "",
		"what to measure: "+strings.Join(systemNames, ", ")+
			"\n(default miruvor,etcd, or none with --commits)")
	rows := f.String("rows", "put", "workloads; put@2000 is at a fixed rate:\n"+
		"put, put1, hot, skewed, watched, pods, get, sget, mixed, range, page,\n"+
		"txn, txn5, txn128, counter, compact, churn, watch, idle,\n"+
		"range-keys, range-old, range-old-keys, range-changed, range-newest, range-least,\n"+
		"hash, watch-new, watch-old;\n"+
		"v3-put and v1-put go through HTTP, and so on; by the command line:\n"+
		strings.Join(slices.Sorted(maps.Keys(commandRows)), ", ")+"; by other programs:\n"+
		strings.Join(slices.Sorted(maps.Keys(outsideRows)), ", "))
	seconds := f.Float64("seconds", 60, "`length` of a slice")
	f.DurationVar(&o.measured.settle, "settle", 0,
		"least `time` after a slice in which the servers' CPU still counts")
	miruvor := f.String("miruvor", "", "`path` of miruvor, else it is built")
	etcd := f.String("etcd", "", "`path` of etcd, else it is built")
	f.StringVar(&o.etcdctl, "etcdctl", "", "`path` of etcdctl, else it is built")
	flags := f.String("miruvor-flags", "", "further `flags` of miruvor start, parted by spaces")
	f.Func("build", "`name=path` of another miruvor, to measure as a further system", o.addBuild)
	f.Func("commits", "`commits` to build and measure as systems: HEAD,9c5eeddf", o.addCommits)
	f.Func("curve", "`flag=values`, such as clients=1,64,512: a comparison for each value.\n"+
		"Further ones change along with the first", o.curve.add)
	f.Func("sizes", "`clusters` that take turns, as nodes x shards: 3x1,9x9. Reports the CPU of\n"+
		"the busiest node, and counts failed calls. --clients are those of each node", o.addSizes)
	f.IntVar(&o.measured.rounds, "rounds", 3, "slices of each workload and system")
	f.IntVar(&o.nodes, "nodes", 3, "`nodes` of each system")
	f.IntVar(&o.shards, "shards", 1, "Miruvor's `shards`")
	f.IntVar(&o.idleShards, "idle-shards", 0, "further `shards`, which no request concerns")
	f.BoolVar(&o.tenants, "tenants", false, "each shard is a tenant, with its own keys and clients")
	f.BoolVar(&o.split, "split", false, "split off a shard for the key of the row counter")
	f.IntVar(&o.roundTripMillis, "round-trip-ms", 0, "`milliseconds` from a node to another and back")
	f.IntVar(&o.linkMbit, "link-mbit", 0, "with --sizes, each node has a link of so many `Mbit/s`")
	f.IntVar(&o.shape.clients, "clients", 64, "`clients` that ask at once")
	f.IntVar(&o.shape.keys, "keys", 100_000, "`keys` in the store")
	f.IntVar(&o.shape.keyBytes, "key-bytes", 24, "`bytes` of a key")
	f.IntVar(&o.shape.versions, "versions", 1, "`times` that each key is put at the start")
	f.IntVar(&o.shape.valueBytes, "value-bytes", 256, "`bytes` of a value")
	f.BoolVar(&o.shape.podValues, "pod-values", false, "values are like pods, not random")
	f.IntVar(&o.shape.rangeKeys, "range-keys", 100, "`keys` of a range")
	f.IntVar(&o.shape.watchers, "watchers", 1000, "`watchers` of the rows with watches")
	f.IntVar(&o.shape.perEndpoint, "connections", 2, "`connections` to each node")
	f.BoolVar(&o.withTLS, "tls", false, "clients and nodes speak TLS")
	f.BoolVar(&o.mutualTLS, "mutual-tls", false, "--tls, and clients must show a certificate")
	f.BoolVar(&o.killsLeader, "kill-leader", false,
		"each slice kills the leader, and measures the pause of puts")
	f.StringVar(&o.dir, "dir", "compare-data", "new `directory` on the disk to measure; removed")
	f.StringVar(&o.out, "out", "", "`directory` for compare.md, .json and .svg")
	f.StringVar(&o.page, "page", "", "measure and rewrite all tables and plots of this `file`")
	f.Func("sections", "with --page, only those with these `names`: rates,tls", o.addSections)
	f.StringVar(&o.profiles, "profiles", "",
		"`directory` for CPU profiles of all nodes, from one more slice of each workload")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("no argument is expected: %q", f.Args())
	}
	if *systems != "" || len(o.commits) == 0 {
		o.systems = append(strings.Split(cmp.Or(*systems, "miruvor,etcd"), ","), o.systems...)
	}
	o.rows = strings.Split(*rows, ",")
	o.measured.length = time.Duration(*seconds * float64(time.Second))
	o.binaries["miruvor"], o.binaries["etcd"] = *miruvor, *etcd
	o.flags = strings.Fields(*flags)
	o.withTLS = o.withTLS || o.mutualTLS
	return o, cmp.Or(o.check(), o.checkSubjects(), o.checkTenants(), o.checkKills(),
		o.checkOutside(), o.checkCommands())
}

// addSections takes a value of --sections.
func (o *options) addSections(list string) error {
	o.sections = append(o.sections, strings.Split(list, ",")...)
	return nil
}

// addBuild adds a system with a binary of its own.
func (o *options) addBuild(text string) error {
	name, path, _ := strings.Cut(text, "=")
	if name == "" || path == "" || slices.Contains(systemNames, name) || o.binaries[name] != "" {
		return errors.New("it must be NAME=PATH, with a name that no other system has")
	}
	o.systems, o.binaries[name] = append(o.systems, name), path
	return nil
}

// addCommits takes a value of --commits. Each also names files.
func (o *options) addCommits(list string) error {
	for commit := range strings.SplitSeq(list, ",") {
		if commit == "" || strings.Contains(commit, "/") || slices.Contains(systemNames, commit) {
			return fmt.Errorf("%q can't name a system; give the commit's hash", commit)
		}
		o.systems, o.commits = append(o.systems, commit), append(o.commits, commit)
	}
	return nil
}

func (o *options) check() error {
	if len(o.sections) > 0 && o.page == "" {
		return errors.New("--sections needs --page")
	}
	for i, s := range o.systems {
		if slices.Contains(o.systems[:i], s) {
			return fmt.Errorf("--systems: %q is there twice; --build adds its own name", s)
		}
		if !slices.Contains(slices.Concat(systemNames, o.commits), s) && o.binaries[s] == "" {
			return fmt.Errorf("--systems: %q is none of %v", s, systemNames)
		}
	}
	if !slices.ContainsFunc(o.rows, func(row string) bool {
		return !strings.HasPrefix(row, "benchmark") &&
			(strings.Contains(row, "range") || strings.Contains(row, "page") || row == "watch-old")
	}) {
		o.shape.rangeKeys = 1 // so that any number of keys will do
	}
	for _, c := range []struct {
		flag            string
		value, min, max int
	}{
		{"rounds", o.measured.rounds, 1, 1000},
		{"seconds, in ms", int(o.measured.length.Milliseconds()), 100, 600_000},
		{"nodes", o.nodes, 1, 9},
		{"shards", o.shards, 1, 10_000},
		{"idle-shards", o.idleShards, 0, 10_000 - o.shards},
		{"round-trip-ms", o.roundTripMillis, 0, 500},
		{"link-mbit", o.linkMbit, 0, 10_000},
		{"clients", o.shape.clients, 1, 10_000},
		{"keys", o.shape.keys, 2, 10_000_000},
		{"key-bytes", o.shape.keyBytes, 24, 1 << 19},
		{"versions", o.shape.versions, 1, 10_000},
		{"value-bytes", o.shape.valueBytes, 0, 1 << 20},
		{"range-keys", o.shape.rangeKeys, 1, o.shape.keys - 1},
		{"watchers", o.shape.watchers, 1, 100_000},
		{"connections", o.shape.perEndpoint, 1, 1000},
	} {
		if c.value < c.min || c.value > c.max {
			return fmt.Errorf("--%s: %d is not in %d to %d", c.flag, c.value, c.min, c.max)
		}
	}
	return nil
}

// workloads are those that --rows names, in its order.
func (o *options) workloads(s *load.Shape) ([]load.Workload, error) {
	var chosen []load.Workload
	for _, row := range o.rows {
		if outside, ok := outsideRows[row]; ok {
			title := fmt.Sprintf("%s, %d times", outside.title, o.total(outside))
			chosen = append(chosen, load.Workload{Name: row, Title: title})
			continue
		}
		if command, ok := commandRows[row]; ok {
			chosen = append(chosen, load.Workload{Name: row, Title: command.title, Unit: report.Command})
			continue
		}
		w, err := load.Find(s, row)
		if err == nil && w.API != "" && (o.tenants || o.killsLeader) {
			err = errors.New("those through HTTP exclude --tenants and --kill-leader")
		}
		if err != nil {
			return nil, fmt.Errorf("--rows: %w", err)
		}
		chosen = append(chosen, w)
	}
	return chosen, nil
}
