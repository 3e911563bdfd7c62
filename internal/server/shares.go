package server

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"strings"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/portmux"
)

// countConns records a port's connections in the ledger, and returns its connContext. An HTTP/2
// request that is not gRPC counts as a connection, and such requests get half.
func countConns(
	mux *portmux.Mux, ledger *admission.Ledger, connsMax int,
) func(context.Context, net.Conn) context.Context {
	ledger.SetSize(admission.Connections, int64(connsMax))
	ledger.SetSize(admission.Relays, int64(connsMax/2))
	mux.MakeRoom = func(conn net.Conn) bool { return ledger.MakeRoom(clientOf(conn)) }
	mux.OnEvict = func(conn net.Conn) {
		ledger.NoteRefusal(admission.LimitHandshakes, clientOf(conn).Guest())
	}
	return func(ctx context.Context, conn net.Conn) context.Context {
		if counted := ledger.Connect(clientOf(conn)); portmux.OnClose(conn, counted.Close) {
			ctx = admission.WithConn(ctx, counted)
		} else {
			counted.Close()
		}
		return connContext(ctx, conn)
	}
}

// countHeaders adds to an http.Server's ConnContext that a long header waits for its first memory.
// It must not wait for more, while it keeps what others wait for.
func countHeaders(
	ledger *admission.Ledger, next func(context.Context, net.Conn) context.Context,
) func(context.Context, net.Conn) context.Context {
	const copies = 2 // a line grows by doubling
	return func(ctx context.Context, conn net.Conn) context.Context {
		ctx = next(ctx, conn)
		var held *admission.Hold
		var before int64
		portmux.OnLongHeader(conn, func(bytes int64) (err error) {
			switch {
			case bytes == 0:
				held.Release()
			case before == 0:
				held, err = ledger.AwaitMessage(ctx, copies*bytes)
			default:
				err = held.Take(copies * (bytes - before))
			}
			if err == nil {
				before = bytes
			}
			return err
		})
		return ctx
	}
}

func clientOf(conn net.Conn) admission.Client {
	socket, _ := conn.(admission.Socket)
	return admission.Client{
		Address: conn.RemoteAddr().String(), Socket: socket,
		CommonName: certs.ClientName(certs.ConnContext(context.Background(), conn)),
	}
}

// claimGatewayConn counts the connection of a request to etcd's JSON API for its caller.
func (s *clientServer) claimGatewayConn(r *http.Request) (*http.Request, error) {
	token := cmp.Or(r.Header.Get("Grpc-Metadata-Token"), r.Header.Get("Authorization"))
	c := auth.Credentials{Token: strings.TrimPrefix(token, "Bearer ")}
	account, conn := s.users.KnownAccount(r.Context(), c), admission.ConnOf(r.Context())
	return r.WithContext(admission.WithAccount(r.Context(), account)), conn.Claim(account)
}
