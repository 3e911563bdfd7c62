package etcdclient

import (
	"context"
	"errors"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// stream is a Watch as a follow.Stream.
type stream struct {
	*Watch
	client  *Client
	version string
}

// Watch implements follow.Source.
func (c *Client) Watch(ctx context.Context, from kv.Revision) (follow.Stream, error) {
	var version string
	ch, err := call(ctx, c, quickRead,
		func(ctx context.Context, conn *grpc.ClientConn) (*channel, error) {
			st, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			if version = st.GetVersion(); err == nil {
				_, err = awaitApplied(ctx, conn) // which tests the token
			}
			return channelOf(ctx), err
		})
	if err != nil {
		return nil, err
	}
	w := &Watch{conn: ch.conn.ClientConn, through: ch, next: from, wholeBytesMax: wholeBytesMax}
	if err := w.start(ch.authorize(c.inTenant(ctx))); err != nil {
		return nil, err
	}
	select {
	case <-w.answered:
		return stream{w, c, version}, nil
	case <-time.After(quickRead.timeout):
		w.Close()
		return nil, kv.Because(kv.ErrNoLeader, "the source does not confirm the watch")
	}
}

// isEarly reports whether a version is before etcd 3.6. That skips no revisions, and may report
// progress before it has sent the events.
func isEarly(version string) bool {
	minor, _, _ := strings.Cut(strings.TrimPrefix(version, "3."), ".")
	return len(minor) == 1 && minor < "6"
}

func (s stream) Progress() {
	if !isEarly(s.version) && !s.through.proxied { // grpc-proxy only logs an error
		s.Watch.Progress()
	}
}

func (s stream) Next(wait time.Duration) (kv.WatchResponse, error) {
	if wait == 0 && len(s.Responses) == 0 {
		return kv.WatchResponse{}, nil
	}
	select {
	case resp, open := <-s.Responses:
		if !open {
			return resp, s.Err
		}
		return resp, nil
	case <-time.After(wait):
	}
	if c := s.client; c.options.Endpoints[c.current.Load()] != s.through.endpoint {
		return kv.WatchResponse{}, errors.New("the watched member of the source has failed")
	}
	return kv.WatchResponse{}, nil
}
