package portmux

import "net"

// Add adds a listener and takes ownership of it. It must be called before Serve.
func (m *Mux) Add(listener net.Listener) { m.listeners = append(m.listeners, listener) }

// Plain marks a listener as plaintext: the Mux serves it without TLS even if Mux.TLS is set.
func Plain(listener net.Listener) net.Listener { return plainListener{listener} }

type plainListener struct{ net.Listener }
