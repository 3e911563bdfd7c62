package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/gorilla/websocket"
)

// websockets tunnels calls over websockets: each incoming message becomes a line of the
// request body, and each response line a message. Other requests go straight to next.
type websockets struct {
	next            http.Handler
	messageBytesMax int64
	// close cancels open, which ends all sockets. handlers counts their handlers, which
	// http.Server does not wait for. mu orders adding a handler with closing.
	mu       sync.Mutex
	open     context.Context
	shut     context.CancelFunc
	handlers sync.WaitGroup
}

func newWebsockets(next http.Handler, messageBytesMax int) *websockets {
	s := &websockets{next: next, messageBytesMax: int64(messageBytesMax)}
	s.open, s.shut = context.WithCancel(context.Background())
	return s
}

// close ends all sockets, waits for their handlers, and refuses new ones.
func (s *websockets) close() {
	s.mu.Lock()
	s.shut()
	s.mu.Unlock()
	s.handlers.Wait()
}

// enter registers a handler. It returns false after close.
func (s *websockets) enter() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open.Err() != nil {
		return false
	}
	s.handlers.Add(1)
	return true
}

// upgrader skips the origin check, which browserPolicy has already done.
var upgrader = websocket.Upgrader{CheckOrigin: func(*http.Request) bool { return true }}

// ServeHTTP implements http.Handler.
func (s *websockets) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !websocket.IsWebSocketUpgrade(r) {
		s.next.ServeHTTP(w, r)
		return
	}
	if !s.enter() {
		http.Error(w, "the server is stopping", http.StatusServiceUnavailable)
		return
	}
	defer s.handlers.Done()
	conn, err := upgrader.Upgrade(w, r, nil)
	if err != nil {
		return // it has answered
	}
	conn.SetReadLimit(s.messageBytesMax)
	hungUp := context.AfterFunc(s.open, func() { _ = conn.Close() })
	defer hungUp()
	s.serveSocket(conn, r)
}

// serveSocket makes the call and closes the connection.
func (s *websockets) serveSocket(conn *websocket.Conn, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	body, messages := io.Pipe()
	call := r.Clone(ctx)
	// A websocket opens with GET, but the services expect POST.
	call.Method, call.Body, call.ContentLength = http.MethodPost, body, -1
	var reading sync.WaitGroup
	reading.Go(func() {
		defer cancel()
		readMessages(conn, messages)
	})
	answer := &socketWriter{conn: conn, header: http.Header{}}
	s.next.ServeHTTP(answer, call)
	answer.finish()
	_ = body.Close()
	_ = conn.Close()
	reading.Wait()
}

// messagePartBytes is how far a socket reads ahead of the decoder, which waits for its memory.
const messagePartBytes = 4 << 10

// readMessages writes messages as lines, until the socket ends. Once nobody reads them it goes on,
// to notice that end.
func readMessages(conn *websocket.Conn, to *io.PipeWriter) {
	part := make([]byte, messagePartBytes)
	for {
		_, message, err := conn.NextReader()
		if err == nil {
			_, err = io.CopyBuffer(to, message, part)
		}
		if err == nil {
			_, err = to.Write([]byte{'\n'})
		}
		if err != nil && !errors.Is(err, io.ErrClosedPipe) {
			_ = to.Close()
			return
		}
	}
}

// socketWriter sends each line of a response as a message. It drops the status and the
// header.
type socketWriter struct {
	conn   *websocket.Conn
	header http.Header
	// line is the part of the line that is not sent yet. frames is set once a part is.
	line   []byte
	frames io.WriteCloser
}

// frameBytesMax is the length at which a line is sent in several frames.
const frameBytesMax = 256 << 10

// Header implements http.ResponseWriter.
func (a *socketWriter) Header() http.Header { return a.header }

// SetReadDeadline is for http.ResponseController.
func (a *socketWriter) SetReadDeadline(at time.Time) error { return a.conn.SetReadDeadline(at) }

// SetWriteDeadline is for http.ResponseController. It can't be undone.
func (a *socketWriter) SetWriteDeadline(at time.Time) error {
	time.AfterFunc(time.Until(at), func() { _ = a.conn.Close() }) // each frame resets a deadline
	return nil
}

// WriteHeader implements http.ResponseWriter.
func (a *socketWriter) WriteHeader(int) {}

// Flush implements http.Flusher: lines are sent once they are whole.
func (a *socketWriter) Flush() {}

// Write implements http.ResponseWriter.
func (a *socketWriter) Write(b []byte) (int, error) {
	written := len(b)
	for len(b) > 0 {
		line, rest, whole := bytes.Cut(b, []byte{'\n'})
		a.line, b = append(a.line, line...), rest
		if !whole && len(a.line) < frameBytesMax {
			break
		}
		if err := a.send(whole); err != nil {
			return 0, err
		}
	}
	return written, nil
}

// finish sends the last line if it is incomplete.
func (a *socketWriter) finish() { _ = a.send(true) }

func (a *socketWriter) send(whole bool) (err error) {
	line := a.line
	if a.line = line[:0]; whole && cap(line) > shortMessageBytes {
		a.line = nil
	}
	switch {
	case a.frames != nil:
	case len(line) == 0:
		return nil
	case whole:
		return a.conn.WriteMessage(websocket.TextMessage, line)
	default:
		if a.frames, err = a.conn.NextWriter(websocket.TextMessage); err != nil {
			return err
		}
	}
	if _, err = a.frames.Write(line); whole {
		err, a.frames = errors.Join(err, a.frames.Close()), nil
	}
	return err
}
