package portmux

import "net"

// sharedListener is one of two users of a listener, which take turns.
type sharedListener struct {
	net.Listener
	// pending has the result of an Accept that the first user has left behind, if any.
	pending chan chan acceptResult
	// closed ends the turn of the first user. It is nil for the second.
	closed chan struct{}
}

type acceptResult struct {
	conn net.Conn
	err  error
}

// Lend returns two views of a listener. Closing the first leaves it open for the second.
func Lend(l net.Listener) (first, second net.Listener) {
	if plain, ok := l.(plainListener); ok {
		first, second = Lend(plain.Listener)
		return plainListener{first, plain.alsoTLS}, plainListener{second, plain.alsoTLS}
	}
	pending := make(chan chan acceptResult, 1)
	return &sharedListener{l, pending, make(chan struct{})}, &sharedListener{l, pending, nil}
}

// Accept implements net.Listener, for one goroutine.
func (l *sharedListener) Accept() (net.Conn, error) {
	result := make(chan acceptResult, 1)
	select {
	case result = <-l.pending:
	default:
		go func() { // it ends with the next connection, or with the listener
			conn, err := l.Listener.Accept()
			result <- acceptResult{conn, err}
		}()
	}
	select {
	case a := <-result:
		return a.conn, a.err
	case <-l.closed:
		l.pending <- result
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. The first user calls it once.
func (l *sharedListener) Close() error {
	if l.closed == nil {
		return l.Listener.Close()
	}
	close(l.closed)
	return nil
}
