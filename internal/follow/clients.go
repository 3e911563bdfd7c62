package follow

import (
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Address says how to reach a source.
type Address struct {
	Endpoints []string
	Access
	// Guard is set by the Store.
	Guard Guard
}

// Access has the credentials for the source of a tenant. Certificates and the key are in PEM.
// It is stored in the tenant's mode, and no answer or log may have it.
type Access struct {
	User      string `json:"user,omitempty"`
	Password  string `json:"password,omitempty"`
	Tenant    string `json:"tenant,omitempty"`
	Authority string `json:"cacert,omitempty"`
	Cert      string `json:"cert,omitempty"`
	Key       string `json:"key,omitempty"`
}

// clients has the client of the source, and earlier ones on which calls may still run.
type clients struct {
	mu      sync.Mutex
	stopped bool
	open    []*client
}

type client struct {
	Source
	// named is record.Named. unusedAt is when it was found to be outdated.
	named    uint64
	unusedAt time.Time
}

// sourceFor returns the client of the source.
func (s *Store) sourceFor(r *record) (Source, error) {
	all := &s.clients
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.stopped {
		return nil, kv.ErrStopped
	}
	for _, c := range all.open {
		if c.named == r.Named {
			return c.Source, nil
		}
	}
	if r.Named != s.known.Load().Named { // nothing may run that would close it
		return nil, kv.Because(kv.ErrNoLeader, "the source has changed meanwhile")
	}
	source, err := s.dial(r, recorded{s})
	if err == nil {
		all.open = append(all.open, &client{Source: source, named: r.Named})
	}
	return source, err
}

func (s *Store) dial(r *record, guard Guard) (Source, error) {
	if r.Tied {
		return s.dialTied()
	}
	to := Address{Endpoints: s.endpoints(r), Guard: guard}
	if r.Access != nil {
		to.Access = *r.Access
	}
	return s.cfg.Dial(to)
}

func (s *Store) endpoints(r *record) []string {
	if len(s.cfg.Endpoints) > 0 {
		return s.cfg.Endpoints
	}
	return r.Source
}

// closeUnused closes the clients of earlier sources, once their calls have had their time.
func (s *Store) closeUnused() {
	s.clients.close(func(c *client) bool {
		if c.named != s.known.Load().Named && c.unusedAt.IsZero() {
			c.unusedAt = s.cfg.Runtime.Now()
		}
		return !c.unusedAt.IsZero() && s.since(c.unusedAt) > s.cfg.RequestTimeout
	})
}

func (all *clients) close(chosen func(*client) bool) {
	var closing []*client
	all.mu.Lock()
	all.open = slices.DeleteFunc(all.open, func(c *client) bool {
		if !chosen(c) {
			return false
		}
		closing = append(closing, c)
		return true
	})
	all.mu.Unlock()
	for _, c := range closing {
		c.Close()
	}
}

// stop closes all clients, and allows no more.
func (all *clients) stop() {
	all.mu.Lock()
	all.stopped = true
	all.mu.Unlock()
	all.close(func(*client) bool { return true })
}

func (all *clients) areClosed() bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return len(all.open) == 0
}
