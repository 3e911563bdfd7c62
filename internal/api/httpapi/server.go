package httpapi

import (
	"log/slog"
	"net/http"
	"time"
)

// Bounds of a connection.
const (
	readHeaderTimeout = 10 * time.Second
	// readTimeout limits how long a slow request body can hold an admission slot.
	readTimeout = 20 * time.Second
	// idleTimeout is longer than the timeouts of all common load balancers, an hour for
	// Envoy: if they close connections first, no request is sent into a closed one.
	idleTimeout = time.Hour + time.Minute
	// headerBytesMax leaves room for a path or a query with keys of kv.ShortKeyBytes, which
	// percent-encoding triples, and of which a range has two.
	headerBytesMax = 512 << 10
	// probeHeaderBytesMax is for a server without the API, where nothing counts long headers.
	probeHeaderBytesMax = 32 << 10
)

// NewServer returns a server for the handler that New made, over HTTP/1.1, with limits for the
// times and sizes of requests. A response has no deadline: the ledger ends one that is not read
// once others need its memory. The caller serves and shuts it down; a shutdown ends the watches.
func NewServer(handler http.Handler, logger *slog.Logger) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	server := &http.Server{
		Protocols:         &protocols,
		Handler:           handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    probeHeaderBytesMax,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	if a, ok := handler.(*api); ok {
		server.MaxHeaderBytes = headerBytesMax
		server.RegisterOnShutdown(a.drain)
	}
	return server
}
