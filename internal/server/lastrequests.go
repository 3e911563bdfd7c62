package server

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// lastRequests lets clients of an http.Server end their connections before the server
// does. In HTTP/1.1 a server can't announce that it will close an idle connection, and
// a request that a client sends at that moment gets no answer: a write may then have
// happened or not. So each connection gets one more response, with the header
// "Connection: close".
type lastRequests struct {
	next http.Handler
	// conns counts the open connections.
	conns atomic.Int64
	begun atomic.Bool
	// last is the time of the last request, in nanoseconds.
	last atomic.Int64
}

const (
	// lastRequestPause is how long no connection may have had a request until all are
	// closed, and lastRequestsMax how long that may take: clients on a busy machine need
	// time.
	lastRequestPause = 250 * time.Millisecond
	lastRequestsMax  = 2 * time.Second
)

// ServeHTTP implements http.Handler.
func (l *lastRequests) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if l.begun.Load() {
		w.Header().Set("Connection", "close")
		l.last.Store(time.Now().UnixNano())
	}
	l.next.ServeHTTP(w, r)
}

// connState is for http.Server.ConnState.
func (l *lastRequests) connState(conn net.Conn, state http.ConnState) {
	markAnswering(conn, state)
	switch state {
	case http.StateNew:
		l.conns.Add(1)
	case http.StateClosed, http.StateHijacked:
		l.conns.Add(-1)
	}
}

// wait returns when all connections have ended, or none has had a request for a while.
// hasHTTP2 says that there are clients of HTTP/2, whose connections conns does not count.
func (l *lastRequests) wait(hasHTTP2 bool) {
	const pause = 5 * time.Millisecond
	begin := time.Now()
	l.last.Store(begin.UnixNano())
	l.begun.Store(true)
	for (hasHTTP2 || l.conns.Load() > 0) && time.Since(begin) < lastRequestsMax &&
		time.Since(time.Unix(0, l.last.Load())) < lastRequestPause {
		time.Sleep(pause)
	}
}
