package portmux

import "net"

// Add gives the Mux a further listener, which it owns. It must be called before Serve.
func (m *Mux) Add(listener net.Listener) { m.listeners = append(m.listeners, listener) }

// Plain marks a listener of a Mux: clients speak no TLS there, whatever Mux.TLS says.
func Plain(listener net.Listener) net.Listener { return plainListener{listener} }

type plainListener struct{ net.Listener }
