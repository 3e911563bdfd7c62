package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/portmux"
)

// countedConnContext returns connContext for a port whose connections count for their callers.
// An HTTP/2 request that is not gRPC counts as a connection, and such requests get half.
func countedConnContext(connsMax int) func(context.Context, net.Conn) context.Context {
	conns := admission.NewPool(admission.Connections, connsMax)
	dialed := conns.Part(connsMax / 2)
	return func(ctx context.Context, conn net.Conn) context.Context {
		pool := conns
		if portmux.IsDialed(conn) {
			pool = dialed
		}
		if counted, closed := pool.WithConn(ctx); portmux.OnClose(conn, closed) {
			ctx = counted
		}
		return connContext(ctx, conn)
	}
}

// claimGatewayConn counts the connection of a request to etcd's JSON API for its caller.
func (s *clientServer) claimGatewayConn(r *http.Request) error {
	token := cmp.Or(r.Header.Get("Grpc-Metadata-Token"), r.Header.Get("Authorization"))
	c := auth.Credentials{Token: strings.TrimPrefix(token, "Bearer ")}
	return s.users.KnownAccount(r.Context(), c).ClaimConn(r.Context())
}
