package server

import (
	"errors"
	"net"

	"github.com/miruvor/miruvor/internal/net/portmux"
)

func CloseAll(listeners []net.Listener) error {
	var errs []error
	for _, listener := range listeners {
		errs = append(errs, listener.Close())
	}
	return errors.Join(errs...)
}

// ListenAddress is an address for clients, or for metrics and health checks.
type ListenAddress struct {
	// Address is host:port.
	Address string
	// Secure says that the port uses TLS.
	Secure bool
}

// ListenAll binds all addresses of a flag, or none.
func ListenAll(flag string, list []ListenAddress) ([]net.Listener, error) {
	var listeners []net.Listener
	for _, a := range list {
		listener, err := ListenFor(flag, a.Address)
		if err != nil {
			return nil, errors.Join(err, CloseAll(listeners))
		}
		if !a.Secure {
			listener = portmux.Plain(listener)
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}
