package gateway

import (
	"encoding/json"
	"net/http"
	"os"
	"runtime"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
)

// newProbes returns the version and health routes.
func newProbes(opts *Options) map[string]http.Handler {
	c := &checker{
		store: opts.Store, maint: opts.Maintainer, timeout: opts.RequestTimeout,
		metrics: newHealthMetrics(opts.Registry),
	}
	probes := map[string]http.Handler{
		"/version":    onlyGet(serveVersion),
		"/debug/vars": onlyGet(serveVars),
		"/health":     onlyGet(c.serveHealth),
	}
	for path, checks := range map[string][]check{
		"/livez":  c.live(),
		"/readyz": c.ready(),
	} {
		for i, one := range checks {
			checks[i] = c.metrics.counted(path[1:], one)
			probes[path+"/"+one.name] = onlyGet(serveCheck(checks[i]))
		}
		probes[path] = onlyGet(serveChecks(checks))
	}
	return probes
}

// probeMethods are the methods of a probe.
const probeMethods = "GET, HEAD, OPTIONS"

// onlyGet refuses all methods but GET, as etcd does, and two that load balancers use:
// HEAD, and OPTIONS, HAProxy's default for checks.
func onlyGet(serve http.HandlerFunc) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.Method {
		case http.MethodGet, http.MethodHead:
		case http.MethodOptions:
			w.Header().Set("Allow", probeMethods)
		default:
			w.Header().Set("Allow", probeMethods)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		serve(w, r)
	})
}

// versions is the answer of /version.
type versions struct {
	Server  string `json:"etcdserver"`
	Cluster string `json:"etcdcluster"`
	Storage string `json:"storage"`
}

// serveVersion reports the etcd version that this API implements.
func serveVersion(w http.ResponseWriter, _ *http.Request) {
	body, err := json.Marshal(versions{
		Server: etcdapi.Version, Cluster: etcdapi.ClusterVersion, Storage: etcdapi.StorageVersion,
	})
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body)
}

// serveVars answers in the form of package expvar. It leaves out the program's arguments, which may
// hold passwords.
func serveVars(w http.ResponseWriter, _ *http.Request) {
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_ = json.NewEncoder(w).Encode(map[string]any{"cmdline": os.Args[:1], "memstats": &memory})
}
