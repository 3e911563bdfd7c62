package cli

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server"
	"github.com/miruvor/miruvor/internal/server/process"
)

// wouldJoinAgain reports whether a node has ended because it was removed, and would forget that. A
// service manager that restarted it would undo the removal.
func wouldJoinAgain(c *node.Config, ended error) bool {
	return errors.Is(ended, node.ErrRemoved) && c.Durability == node.DurabilityMemory &&
		len(c.Cluster.Join) > 0
}

// stayRemoved keeps the process of a removed node alive until ctx ends, also for those who check
// that at the addresses of --metrics.
func (s *startCommand) stayRemoved(
	ctx context.Context, c *node.Config, systemd *process.Systemd, say func(what, detail string),
) error {
	systemd.SetNode(removedNode{})
	say("removed", "it waits for a signal, since it keeps no data and would join again if it "+
		"were restarted")
	listeners, err := server.ListenAll("metrics", s.options.Addresses.Probes)
	if err != nil {
		c.Logger.Warn("health checks get no answer", "error", err)
	}
	server := httpapi.NewServer(http.HandlerFunc(serveRemoved), c.Logger)
	var serving sync.WaitGroup
	for _, l := range listeners {
		serving.Go(func() { _ = server.Serve(l) }) // it ends with Close
	}
	<-ctx.Done()
	defer serving.Wait()
	return server.Close()
}

// removedNode tells systemd that the process has started, and what it waits for.
type removedNode struct{}

func (removedNode) Status(context.Context) (kv.Status, error) {
	return kv.Status{Waiting: "a signal: the node was removed from its cluster"}, nil
}

func serveRemoved(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/livez" {
		_, _ = io.WriteString(w, "ok\n")
		return
	}
	http.Error(w, "the node was removed from its cluster", http.StatusServiceUnavailable)
}
