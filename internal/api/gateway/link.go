package gateway

import (
	"context"
	"errors"
	"math"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// linkBytes is the buffer size of the connection inside the process, for each
// direction.
const linkBytes = 256 << 10

// linkWindowBytes bounds what gRPC buffers for a client that does not read.
const linkWindowBytes = 64 << 10

// link is an in-process connection to the gRPC server.
type link struct {
	conn     *grpc.ClientConn
	listener *bufconn.Listener
	// served receives the result of ServeShared.
	served chan error
}

func newLink(server *grpcserver.Server, held memory) (*link, error) {
	l := &link{listener: bufconn.Listen(linkBytes), served: make(chan error, 1)}
	conn, err := grpc.NewClient("passthrough:///miruvor",
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			return l.listener.DialContext(ctx)
		}),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithUnaryInterceptor(held.unary), grpc.WithStreamInterceptor(held.stream),
		grpc.WithStaticStreamWindowSize(linkWindowBytes), grpc.WithStaticConnWindowSize(16<<20),
		// The services limit requests and responses.
		grpc.WithDefaultCallOptions(
			grpc.MaxCallRecvMsgSize(math.MaxInt32), grpc.MaxCallSendMsgSize(math.MaxInt32)),
	)
	if err != nil {
		return nil, errors.Join(err, l.listener.Close())
	}
	l.conn = conn
	go func() { l.served <- server.ServeShared(l.listener) }()
	return l, nil
}

// close closes the connection and waits for ServeShared to return.
func (l *link) close() error {
	err := errors.Join(l.conn.Close(), l.listener.Close())
	// Its error only reports the close above.
	<-l.served
	return err
}
