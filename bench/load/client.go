package load

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// Client puts load on one cluster, with etcd's client library or over HTTP.
type Client struct {
	shape   *Shape
	clients []*clientv3.Client
	// users is their number. Client i signs in as user i modulo that.
	users int
	// web has a connection for each client of an API, to one of urls.
	web  *http.Transport
	urls []string
	// fills has the revision before the first Fill, and that after each.
	fills []int64
}

// User is the user of a tenant.
type User struct{ Name, Password string }

// NewClient opens perEndpoint connections to each endpoint, and balances calls over them. With
// users, each has as many connections, and an equal part of the clients.
func NewClient(endpoints []string, perEndpoint int, shape *Shape, users ...User) (*Client, error) {
	if len(users) == 0 {
		users = []User{{}}
	}
	c := &Client{shape: shape, users: len(users), fills: []int64{0}}
	c.web = &http.Transport{
		TLSClientConfig: shape.TLS.Clone(), MaxIdleConnsPerHost: math.MaxInt, DisableCompression: true,
	}
	for _, endpoint := range endpoints {
		if !strings.Contains(endpoint, "://") {
			endpoint = "http://" + endpoint
		}
		c.urls = append(c.urls, endpoint)
	}
	for i := range perEndpoint * c.users {
		client, err := clientv3.New(clientv3.Config{
			Endpoints:   endpoints,
			Username:    users[i%c.users].Name,
			Password:    users[i%c.users].Password,
			TLS:         shape.TLS,
			DialTimeout: 5 * time.Second,
			Logger:      zap.NewNop(),
		})
		if err != nil {
			return nil, errors.Join(err, c.Close())
		}
		c.clients = append(c.clients, client)
	}
	return c, nil
}

// Close ends all clients.
func (c *Client) Close() error {
	c.web.CloseIdleConnections()
	var errs []error
	for _, client := range c.clients {
		errs = append(errs, client.Close())
	}
	return errors.Join(errs...)
}

// call sends the request of a client, and checks the answer.
func (c *Client) call(ctx context.Context, client int, r *Request) (a Answer, err error) {
	if err := send(ctx, c.clients[client%len(c.clients)], r, &a); err != nil {
		return a, err
	}
	return a, r.check(&a)
}

func send(ctx context.Context, kv clientv3.KV, r *Request, a *Answer) error {
	key, value := string(r.Key), string(r.Value)
	switch r.Kind {
	case Put:
		response, err := kv.Put(ctx, key, value)
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision}
	case Txn:
		response, err := kv.Txn(ctx).
			If(clientv3.Compare(clientv3.CreateRevision(key), ">", 0)).
			Then(clientv3.OpPut(key, value)).Commit()
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision, Succeeded: response.Succeeded}
	case Fill:
		var puts []clientv3.Op
		for _, p := range r.Pairs {
			puts = append(puts, clientv3.OpPut(string(p.Key), string(p.Value)))
		}
		response, err := kv.Txn(ctx).Then(puts...).Commit()
		if err != nil {
			return err
		}
		*a = Answer{Revision: response.Header.Revision, Succeeded: response.Succeeded}
	default:
		return read(ctx, kv, r, a)
	}
	return nil
}

func read(ctx context.Context, kv clientv3.KV, r *Request, a *Answer) error {
	var options []clientv3.OpOption
	if len(r.End) > 0 {
		options = append(options, clientv3.WithRange(string(r.End)))
	}
	if r.Limit > 0 {
		options = append(options, clientv3.WithLimit(int64(r.Limit)))
	}
	if r.Serializable {
		options = append(options, clientv3.WithSerializable())
	}
	response, err := kv.Get(ctx, string(r.Key), options...)
	if err != nil {
		return err
	}
	*a = Answer{
		Revision: response.Header.Revision, Keys: len(response.Kvs), Count: int(response.Count),
	}
	if len(response.Kvs) > 0 {
		a.FirstKey = response.Kvs[0].Key
	}
	return nil
}
