package tidy

import (
	"go/token"
	"path"
	"strconv"
	"strings"
)

// floors is the floor plan: each room, which is a package and those nested in
// it, stands on a floor, and imports only what stands on lower ones. A new
// room is entered here first.
var floors = map[string]int{
	"internal/kv":                0,  // vocabulary
	"internal/lazy":              -1, // regular expressions that are compiled when used
	"internal/pace":              0,  // how fast background work runs
	"internal/event":             0,  // marks the log messages that are events
	"internal/core/wire":         0,  // what nodes say to each other
	"internal/core/cost":         0,  // how long work takes
	"internal/loadgen":           0,  // when the calls of a benchmark start
	"internal/notation":          0,  // what people type: numbers, times, addresses, text
	"internal/net/netaddr":       0,  // URLs and peer addresses
	"internal/server/etcdlog":    0,  // etcd's log formats and outputs
	"internal/server/discovery":  1,  // finds the members of a new cluster
	"internal/server/etcdflags":  2,  // etcd's flags as settings of ours
	"internal/testing/mutant":    12, // deliberate bugs that prove the tests
	"internal/testing/suite":     0,  // quick and long tests
	"internal/testing/tidy":      0,  // these rules
	"internal/kvfake":            1,  // kv.Store in memory, for tests
	"internal/admission":         1,  // how much may be under way
	"internal/cli/pairfile":      1,  // CSV, JSON and key=value files
	"internal/cli/valuetext":     1,  // values as people read them
	"internal/cli/contexts":      1,  // saved endpoints and credentials
	"internal/cli/noregistry":    0,  // drops the metrics that libraries register
	"internal/expiring":          2,  // a put with a time to live
	"internal/kv/kvjson":         1,  // what HTTP clients and servers say to each other
	"internal/storage/engine":    1,  // storage seam; pebble, memory
	"internal/core/keyspace":     1,  // every byte in the engine
	"internal/core/rangestat":    1,  // how many keys a range has
	"internal/core/feature":      1,  // what a cluster of several releases may use
	"internal/core/health":       1,  // which nodes work
	"internal/core/readplan":     1,  // which replica serves a read
	"internal/core/timing":       1,  // how long to wait for other nodes
	"internal/core/stopwatch":    1,  // the stages of a request
	"internal/meter":             2,  // who asks for what, and how long it takes
	"internal/server/tracing":    3,  // requests as OpenTelemetry spans
	"internal/testing/kvtest":    2,  // the conformance suite of kv.Store
	"internal/storage":           2,  // opens an engine by its name
	"internal/storage/raftlog":   2,  // the shared durable log
	"internal/core/verdict":      3,  // what is wrong, and which nodes may go
	"internal/node/overview":     4,  // a verdict in words
	"internal/node/eventlog":     3,  // the events of all nodes
	"internal/node/samples":      3,  // the last hour of all nodes
	"internal/core/mvcc":         2,  // versions, evaluation, history
	"internal/core/compare":      2,  // whether replicas differ
	"internal/node/scrub":        2,  // verifies the files of a running node
	"internal/core/placement":    2,  // the shard map
	"internal/net/transport":     2,  // how messages travel
	"internal/core/replica":      3,  // one shard's copy
	"internal/core/shardrpc":     3,  // requests to shards
	"internal/core/oracle":       3,  // revisions
	"internal/core/member":       3,  // what a node's directory makes of it
	"internal/core/lease":        3,  // who has how much time left
	"internal/core/lifecycle":    5,  // founding, joining, leaving
	"internal/core/control":      4,  // what the system shard's leader does for the cluster
	"internal/core/recovery":     4,  // the plan after a majority is lost
	"internal/core/txn":          4,  // coordinator of transactions over shards
	"internal/core/watch":        4,  // merger and hub of watches
	"internal/core/worker":       5,  // the replicas of one thread
	"internal/node/datadir":      7,  // the data directory
	"internal/node/takeover":     10, // a start on etcd's data
	"internal/node/repair":       8,  // what is done to a stopped node
	"internal/node/aside":        8,  // saves a replica that differs
	"internal/node":              9,  // one process
	"internal/api/httpapi":       10, // HTTP over kv.Store
	"internal/api/etcdapi":       10, // etcd's gRPC services over kv.Store
	"internal/sched":             0,  // time and concurrency that can be simulated
	"internal/core/tenancy":      3,  // the catalog of tenants
	"internal/versions":          2,  // reads the keys of a store or a file
	"internal/hosting":           4,  // the jobs that change tenants
	"internal/auth":              5,  // users and roles, and what they may do
	"internal/backup":            6,  // the file of a backup
	"internal/backup/encryption": 1,  // backups in age's format
	"internal/backup/archive":    7,  // where backups are kept, and when they are made
	"internal/api/dashboard":     0,  // a page for browsers
	"internal/backup/etcddir":    8,  // the data directory of etcd
	"internal/backup/etcdfile":   7,  // the file of a snapshot of etcd
	"internal/backup/bolt":       1,  // the database that such a file is
	"internal/storage/filesort":  0,  // sorts what does not fit into memory
	"internal/api/gateway":       11, // etcd's JSON over its gRPC services
	"internal/api/survey":        11, // the status of all nodes, by HTTP
	"internal/server/config":     11, // the settings of a server
	"internal/server/process":    10, // process-wide state: GC, threads, umask, systemd
	"internal/server":            12, // assembles a node, its listeners and its APIs
	"embed":                      13, // a server inside a Go program
	"internal/cli/term":          10, // input, output and exit codes of commands
	"internal/cli/settings":      13, // reads a node's flags, variables and YAML file
	"internal/cli/offline":       14, // commands that work on files
	"internal/cli/ctl":           15, // commands that call a cluster
	"internal/cli":               16, // the root command, start, etcd and demo
	"internal/testing/etcdwal":   0,  // the log of a member of etcd
	"internal/testing/faultfs":   0,  // a file system that fails on demand
	"internal/storage/directio":  0,  // long writes past the page cache
	"internal/storage/fsync":     0,  // makes the names in a directory durable
	"internal/storage/watermark": 0,  // how far a file is known to be synced
	"internal/testing/virtual":   1,  // virtual time, and a network in memory
	"internal/testing/processes": 0,  // processes of tests
	"internal/net/rawtcp":        0,  // sockets without the scheduler
	"internal/net/portmux":       1,  // protocols that share a port
	"internal/net/certs":         1,  // certificates, and TLS by them
	"internal/server/nodelog":    0,  // a log that nobody has to read
	"internal/net/grpcserver":    0,  // gRPC over HTTP/2, for little CPU
	"internal/follow":            8,  // following another cluster, and promotion
	"internal/api/etcdclient":    9,  // the client of a cluster that is followed
	"internal/api/httpclient":    9,  // kv.Store over HTTP
	"internal/timeline":          1,  // when revisions were written
	"internal/inspect":           9,  // du, history and undo
	"internal/cli/bulk":          8,  // puts and deletes of many keys, in batches
	"internal/backup/online":     9,  // backups and restores by a running node
	"internal/backup/tempfile":   8,  // temporary files, and their removal after a crash
	"internal/cli/etcdimport":    11, // keys of an etcd into a kv.Store
	"internal/cli/bench":         10, // load over HTTP
	"internal/testing/nodetest":  17, // clusters of real processes, killed under load
	"internal/testing/alerttest": 17, // the alert rules, on the metrics of real faults
	"internal/testing/costtest":  17, // allocations and messages of a request
	"internal/testing/etcdtest":  17, // etcd's recorded answers, compared with ours
	"internal/testing/history":   2,  // what clients were told, and the judgement of it
	"internal/testing/trips":     0,  // the requests whose round trips are counted
	"internal/testing/plot":      0,  // pictures of what happened over time
	"internal/testing/netlab":    0,  // hosts in network namespaces, and a network with faults
	"internal/testing/scenarios": 18, // schedules on simulated clusters; bugs of other systems
	"sim":                        17, // whole clusters in virtual time
	"nemesis":                    17, // clusters of real processes under a schedule of faults
	"nemesis/operator":           17, // the guides' procedures, with every pair of features
	".":                          17, // main
}

// importsGoDown: a package imports only rooms on strictly lower floors, and of
// its own room only the packages that it is nested in. A room's tests may
// import the whole room.
func importsGoDown(f *file) []Problem {
	var found []Problem
	report := func(pos token.Pos, subject, format string, args ...any) {
		found = append(found, f.problem("floor", pos, subject, format, args...))
	}
	from := room(f.dir())
	if from == "" {
		report(f.ast.Package, f.dir(), "%s has no floor: enter it in tidy/floors.go", f.dir())
		return found
	}
	for _, spec := range f.ast.Imports {
		target, ours := packageDir(importPath(spec.Path.Value))
		if !ours {
			continue
		}
		to := room(target)
		switch {
		case to == "":
			report(spec.Pos(), target, "imports %s, which has no floor", target)
		case to == from && !f.isTest() && !isAbove(target, f.dir()):
			report(spec.Pos(), target, "%s imports %s: in a room, only the packages around one",
				f.dir(), target)
		case to != from && floors[to] >= floors[from]:
			report(spec.Pos(), target, "%s (floor %d) imports %s (floor %d): %s",
				f.dir(), floors[from], target, floors[to], "imports go strictly down")
		}
	}
	return found
}

// room is the entry of the floor plan that the package in dir belongs to, or
// "" if it has none.
func room(dir string) string {
	for d := dir; ; d = path.Dir(d) {
		if _, ok := floors[d]; ok && (d != "." || dir == ".") {
			return d
		}
		if d == "." {
			return ""
		}
	}
}

// isAbove reports whether dir is nested in the package outer.
func isAbove(outer, dir string) bool { return strings.HasPrefix(dir, outer+"/") }

// packageDir is the directory of an imported package of this module.
func packageDir(imported string) (dir string, ours bool) {
	if imported == Module {
		return ".", true
	}
	return strings.CutPrefix(imported, Module+"/")
}

// importPath strips the quotes from an import's literal.
func importPath(literal string) string {
	p, err := strconv.Unquote(literal)
	if err != nil {
		return literal
	}
	return p
}
