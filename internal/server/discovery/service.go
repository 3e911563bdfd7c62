package discovery

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// pollInterval is the time between two looks at the service.
const pollInterval = 500 * time.Millisecond

// Errors that waiting does not mend.
var (
	errNoSize = errors.New("the service lacks the size of the cluster")
	errFull   = errors.New("the cluster is full")
)

// registration is a node's entry at the service.
type registration struct {
	config  *clientv3.Config
	client  *clientv3.Client
	timeout time.Duration
	// prefix begins all keys of the cluster.
	prefix, key, value string
}

// register enters the node at the service. The first nodes to do so are the members.
func (s *Settings) register(ctx context.Context, self Self, log *slog.Logger) (string, error) {
	config, err := clientv3.NewClientConfig(&s.Service, zap.NewNop())
	if err != nil {
		return "", err
	}
	config.Context, config.Logger = ctx, zap.NewNop()
	r := &registration{
		config: config, timeout: s.Service.RequestTimeout,
		prefix: path.Join("/_etcd/registry", s.Token),
	}
	defer r.close()
	// A node that restarts meanwhile has the same key, and keeps its place.
	r.key = fmt.Sprintf("%s/members/%.8x", r.prefix, sha256.Sum256([]byte(netaddr.Peer(self.URLs))))
	var entries []string
	for _, u := range self.URLs {
		entries = append(entries, self.Name+"="+u.String())
	}
	r.value = strings.Join(entries, ",")
	for logged := ""; ctx.Err() == nil; {
		members, err := r.try(ctx)
		switch {
		case err == nil, errors.Is(err, errNoSize), errors.Is(err, errFull),
			errors.Is(err, rpctypes.ErrAuthFailed):
			return members, err
		case err.Error() != logged:
			logged = err.Error()
			log.Info("waits for the discovery service", "at", s.Service.Endpoints, "cause", logged)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollInterval):
		}
	}
	return "", context.Cause(ctx)
}

func (r *registration) close() {
	if r.client != nil {
		_ = r.client.Close() // no request is running
	}
}

// try returns the members, or why they are not known yet.
func (r *registration) try(ctx context.Context) (_ string, err error) {
	if r.client == nil {
		if r.client, err = clientv3.New(*r.config); err != nil {
			return "", err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	size, err := r.size(ctx)
	if err != nil {
		return "", err
	}
	first, err := r.client.Get(ctx, r.prefix+"/members/", clientv3.WithPrefix(),
		clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend),
		clientv3.WithLimit(int64(size)))
	if err != nil {
		return "", err
	}
	var members []string
	isListed := false
	for _, pair := range first.Kvs {
		members = append(members, strings.TrimSpace(string(pair.Value)))
		isListed = isListed || string(pair.Value) == r.value
	}
	switch list := strings.Join(members, ","); {
	case len(members) == size && isListed:
		return list, nil
	case len(members) == size:
		return "", fmt.Errorf("%w: its members are %s. Use a new --discovery-token for a new "+
			"cluster, or etcdctl member add", errFull, list)
	case !isListed:
		if _, err := r.client.Put(ctx, r.key, r.value); err != nil {
			return "", err
		}
		members = append(members, r.value)
	}
	return "", fmt.Errorf("%d of %d members have registered", len(members), size)
}

func (r *registration) size(ctx context.Context) (int, error) {
	key := r.prefix + "/_config/size"
	got, err := r.client.Get(ctx, key)
	if err != nil {
		return 0, err
	}
	for _, pair := range got.Kvs {
		if size, err := strconv.Atoi(string(pair.Value)); err == nil && size > 0 {
			return size, nil
		}
	}
	return 0, fmt.Errorf("%w: put the number of members into its key %s", errNoSize, key)
}
