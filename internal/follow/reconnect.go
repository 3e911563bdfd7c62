package follow

import (
	"context"
	"fmt"
	"time"
)

// Reconnecter is a Source that can try what it would do after the loss of its connection.
type Reconnecter interface {
	// Reconnect reads on a new connection, with the credentials that its files have now.
	Reconnect(ctx context.Context) error
}

// reconnectPause is the time between two new connections, while they succeed.
const reconnectPause = 10 * time.Second

// checkReconnect reports whether this node could connect again. Its open connection outlasts a
// change of the source's authority, or of its own files. The cluster checks for a tied tenant.
func (c *checker) checkReconnect(ctx context.Context, r *record) {
	if r.Tied || c.since(c.reconnectedAt) < reconnectPause {
		return
	}
	source, err := c.sourceFor(r)
	if again, ok := source.(Reconnecter); ok {
		err = again.Reconnect(ctx)
	}
	if err != nil {
		c.report(taskReconnect, fmt.Errorf("it follows, but could not connect again: %w", err))
		return
	}
	c.reconnectedAt = c.cfg.Runtime.Now()
	c.report(taskReconnect, nil)
}
