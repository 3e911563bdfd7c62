package portmux

import (
	"errors"
	"net"
	"time"
)

// drainTimeout bounds how long EndListening waits for the last connections, and then for
// their first bytes.
const drainTimeout = 100 * time.Millisecond

// EndListening closes the listeners and waits until every accepted connection has been
// handed to a server, except those that send nothing. The caller must still call Close.
func (m *Mux) EndListening() error {
	var err error
	const pause = 2 * time.Millisecond
	for _, listener := range m.listeners {
		for begin := time.Now(); backlog(listener) > 0 && time.Since(begin) < drainTimeout; {
			time.Sleep(pause)
		}
		err = errors.Join(err, listener.Close())
	}
	for begin := time.Now(); m.hasUndecided() && time.Since(begin) < drainTimeout; {
		time.Sleep(pause)
	}
	return err
}

func (m *Mux) hasUndecided() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.undecided.Len() > 0
}

// awaitClose blocks until Close is called.
func (m *Mux) awaitClose() {
	<-m.http2.closed
	<-m.http1.closed
}

// closeOnce closes a listener that EndListening may have closed.
func closeOnce(listener net.Listener) error {
	if err := listener.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}
