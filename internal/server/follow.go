package server

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/server/config"
)

// followingNode is the backend of a real server.
type followingNode struct {
	*follow.Store
	localCalls
}

// startFollowing puts a follow.Store before the node, and runs it until s.stopFollowing is called.
func (s *Server) startFollowing(c *config.Resolved, registry *prometheus.Registry) backend {
	source := c.Source
	source.Temp = snapshotDir(&c.Node)
	store := follow.New(s.node, follow.Config{
		Endpoints: source.Endpoints, Limits: c.Node.Limits, RequestTimeout: c.Node.RequestTimeout,
		Runtime: follow.RealTime{}, Log: c.Node.Logger, Forwarded: s.askForwarded,
		Dial: func(endpoints []string) (follow.Source, error) {
			source.Endpoints = endpoints
			return etcdclient.New(source)
		},
		Save: func(ctx context.Context) (string, error) {
			path, err := s.saveSnapshot(ctx, cmp.Or(source.Temp, os.TempDir()))
			return path + " on " + c.Node.Name, err
		},
	})
	registry.MustRegister(store)
	s.node.Answer(forwardedTopic, func(query []byte) []byte {
		after, _ := binary.Varint(query)
		answer, _ := json.Marshal(store.Forwarded(kv.Revision(after))) // numbers can't fail
		return answer
	})
	s.node.SetFollowStatus(store.CompleteStatus)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := store.Run(ctx); err != nil {
			select {
			case s.portFailed <- err:
			default:
			}
		}
	})
	s.stopFollowing = func() {
		cancel()
		running.Wait()
	}
	return followingNode{store, s.node}
}

const forwardedTopic = "forwarded"

// askForwarded implements follow.Config.Forwarded.
func (s *Server) askForwarded(ctx context.Context, after kv.Revision) (all []kv.Revision) {
	for _, a := range s.node.AskAll(ctx, forwardedTopic, binary.AppendVarint(nil, int64(after))) {
		var some []kv.Revision
		if a.Err == nil && json.Unmarshal(a.Data, &some) == nil {
			all = append(all, some...)
		}
	}
	return all
}

// saveSnapshot writes the cluster's keys to a file in dir, for miruvor restore or etcd.
func (s *Server) saveSnapshot(ctx context.Context, dir string) (path string, _ error) {
	tables, err := auth.ReadTables(ctx, s.node)
	if err != nil {
		return "", err
	}
	part := filepath.Join(dir, "before-start-over.part")
	file, err := os.OpenFile(part, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	sum, err := etcdfile.Write(ctx, s.node, tables, file, etcdfile.Options{Temp: dir})
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		return "", errors.Join(err, os.Remove(part))
	}
	path = filepath.Join(dir, fmt.Sprintf("before-start-over-%d.db", int64(sum.Revision)))
	return path, os.Rename(part, path)
}
