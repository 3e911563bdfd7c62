package grpcserver

// Until Options.Opened is closed, a connection holds back its SETTINGS. gRPC clients wait for
// these before they count a server as connected, and call their other endpoints meanwhile. Proxies
// and HTTP clients send a request at once, which ends the hold.

func (s *Server) isOpen() bool {
	select {
	case <-s.opts.Opened:
		return true
	default:
		return s.opts.Opened == nil
	}
}

// startHold keeps the reader from flushing. keepalive flushes when the server opens.
func (c *conn) startHold() { c.held, c.out.flushDue = true, true }

// endHold undoes startHold, and reports whether the connection was held.
func (c *conn) endHold() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.held {
		return false
	}
	c.held, c.out.flushDue = false, false
	return true
}

// awaitOpen waits until the server opens. If the call ends first, it finishes the call and returns
// false.
func (st *stream) awaitOpen() bool {
	if st.conn.server.isOpen() {
		return true
	}
	st.conn.endHold()
	st.conn.flush()
	select {
	case <-st.conn.server.opts.Opened:
		return true
	case <-st.Done():
		st.finish(statusOf(st.Err()))
		return false
	}
}
