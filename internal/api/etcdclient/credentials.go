package etcdclient

import (
	"cmp"
	"context"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// latest returns the options with the credentials that their files have now.
func (o *Options) latest() (Options, error) {
	now := *o
	if o.Reread == nil {
		return now, nil
	}
	err := o.Reread(&now)
	return now, err
}

// latestTLS makes each handshake with the latest options.
type latestTLS struct {
	credentials.TransportCredentials
	options *Options
}

func (l latestTLS) ClientHandshake(
	ctx context.Context, authority string, conn net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	now, err := l.options.latest()
	if err != nil {
		return nil, nil, err
	}
	return credentials.NewTLS(now.TLS).ClientHandshake(ctx, authority, conn)
}

func (l latestTLS) Clone() credentials.TransportCredentials { return l }

var _ follow.Reconnecter = (*Client)(nil)

// Reconnect implements follow.Reconnecter. It tries the endpoints that lead to the source, until
// one answers.
func (c *Client) Reconnect(ctx context.Context) error {
	now, err := c.options.latest()
	if err != nil {
		return err
	}
	s, source := c.surveys.latest(), c.surveys.guard.Identity().Source
	for step := range s.channels {
		i := (int(c.current.Load()) + step) % len(s.channels)
		if !s.accepts(i, source) {
			continue
		}
		failure := s.channels[i].reconnect(ctx, &now)
		if failure == nil {
			return nil
		}
		err = cmp.Or(err, failure)
	}
	return err
}

// reconnect reads on a connection of its own. It signs in only if the user or the password is new,
// since that costs the source a hash.
func (m *member) reconnect(ctx context.Context, now *Options) error {
	conn, err := newConnection(m.endpoint, m.options)
	if err != nil {
		return err
	}
	defer conn.close()
	ch := &channel{member: m, conn: conn}
	if last := m.signedInAs.Load(); last != nil && *last != now.login() {
		if err := ch.signIn(ctx, m.token.Load()); err != nil {
			return translate(m.endpoint, err, false)
		}
	}
	_, _, err = follow.SourceOf(ctx,
		func(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
			resp, err := ch.read(ctx, rangeRequest(&req))
			return *rangeResponse(&req, resp), err
		})
	return err
}

// login is a user's name and password.
type login struct{ user, password string }

func (o *Options) login() login { return login{o.User, o.Password} }
