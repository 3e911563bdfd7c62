package server

import (
	"context"
	"errors"
	"net"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
	"github.com/miruvor/miruvor/internal/server/nodelog"
)

// Group is the servers of a cluster that runs in one process. They start and stop together.
type Group []*Server

// StartGroup starts all servers or none. It checks all ports and directories before it changes
// anything. Each server has one address for clients; errors name the flags of the command demo.
func StartGroup(configs []*config.Resolved, stderr *nodelog.Log) (g Group, err error) {
	var clients []net.Listener
	for _, c := range configs {
		client, clientErr := Bind("client-ports", c.Clients[0].HostPort)
		peer, peerErr := Bind("peer-ports", c.Node.Listen)
		Listeners{Peer: peer}.Close()
		clients, err = append(clients, client), errors.Join(err, clientErr, peerErr)
	}
	for i := 0; i < len(configs) && err == nil; i++ {
		err = node.Preflight(configs[i].Node)
	}
	for i := 0; i < len(configs) && err == nil; i++ {
		var s *Server
		o := Options{Listeners: Listeners{Clients: clients[i : i+1]}, Stderr: stderr}
		if s, err = Start(context.Background(), configs[i], o); err == nil {
			g = append(g, s)
		}
	}
	if err != nil {
		closeAll(clients[len(g):])
		return nil, errors.Join(err, g.Stop())
	}
	return g, nil
}

// WaitReady waits until all servers serve, like Server.WaitReady.
func (g Group) WaitReady(ctx context.Context, progress func(waiting string)) error {
	for _, s := range g {
		if err := s.WaitReady(ctx, progress); err != nil {
			return err
		}
	}
	return nil
}

// Wait returns when a server fails, with its error, or when ctx ends.
func (g Group) Wait(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return g.each(func(s *Server) error {
		defer cancel()
		return s.Wait(ctx)
	})
}

// Statuses returns the statuses of the nodes that answer.
func (g Group) Statuses(ctx context.Context) (statuses []kv.Status) {
	for _, s := range g {
		if status, err := s.Status(ctx); err == nil {
			statuses = append(statuses, status)
		}
	}
	return statuses
}

// Stop stops all servers. None transfers its leaderships, since the others stop as well.
func (g Group) Stop() error {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	return g.each(func(s *Server) error { return s.Stop(ended) })
}

// each calls f for all servers concurrently.
func (g Group) each(f func(*Server) error) error {
	errs := make([]error, len(g))
	var wg sync.WaitGroup
	for i, s := range g {
		wg.Go(func() { errs[i] = f(s) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
