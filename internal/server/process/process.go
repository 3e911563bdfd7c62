// Package process has all that affects the whole process of a server: the garbage collector,
// GOMAXPROCS, C's allocator, timer slack, the umask, the limit of open files, gRPC's logger,
// profiles, and systemd.
//
// Only the commands import it. An embedded server leaves these to its host (docs/decisions/0044).
package process

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/pprof"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"google.golang.org/grpc/grpclog"

	"github.com/miruvor/miruvor/internal/node"
)

// Init prepares the process for any command.
func Init() {
	keepFilesPrivate()
	paceCollector()
	runtime.MemProfileRate = 0 // until Profiles is called
	// gRPC's own log messages are about single clients.
	grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard))
}

// memoryPerQuota gives a node without a disk its default quota. Without one, all nodes would run
// out of memory together, and lose the data. The log and the garbage collector need the rest.
const memoryPerQuota = 4

// Tune prepares the process for running nodes, and sets each node's share of the memory and of
// the open files. They must have the same CacheBytes. It fails if their caches don't fit.
func Tune(log *slog.Logger, nodes ...*node.Config) error {
	signal.Ignore(syscall.SIGPIPE) // a server outlives the reader of its log
	relaxTimers()
	memory, err := shareMemory(len(nodes), nodes[0].CacheBytes)
	if err != nil {
		return err
	}
	files, isShort := shareFiles(len(nodes), log), watchShortage(log)
	for _, n := range nodes {
		n.IsMemoryShort = isShort
		n.MemoryBytes, n.FilesMax, n.OnEngineWork = memory, files, processThreads().noteWork
		if len(nodes) == 1 && os.Getenv("GOMEMLIMIT") == "" {
			n.Neighbors = neighbors(n)
		}
		if n.Durability == node.DurabilityMemory && n.QuotaBytes == 0 {
			n.QuotaBytes = memory / int64(1+n.Neighbors) / memoryPerQuota
		}
	}
	return nil
}

// CheckCache returns the error that Tune would return for one node. It changes nothing.
func CheckCache(cacheBytes int64) error {
	_, err := besideCache(memoryLimit(), cacheBytes)
	return err
}

// Profiles returns the handler of /debug/pprof/. It is here because importing net/http/pprof adds
// routes to http.DefaultServeMux.
func Profiles() http.Handler {
	runtime.MemProfileRate = 512 << 10 // Go's default
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, os.Args[0]) // a flag may have a password
	})
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}
