package transport

import (
	"slices"
	"sync"
)

// pendingHandshakes are the inbound connections whose handshake is not complete, the
// oldest first. Limits.InboundMax bounds them.
type pendingHandshakes struct {
	mu    sync.Mutex
	conns []*conn
}

func (u *pendingHandshakes) add(c *conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.conns = append(u.conns, c)
}

func (u *pendingHandshakes) remove(c *conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if i := slices.Index(u.conns, c); i >= 0 {
		u.conns = slices.Delete(u.conns, i, i+1)
	}
}

// takeOldest removes and returns the oldest connection, nil if there is none.
func (u *pendingHandshakes) takeOldest() *conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.conns) == 0 {
		return nil
	}
	c := u.conns[0]
	u.conns = slices.Delete(u.conns, 0, 1)
	return c
}
