package node

import (
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// ExplainListen returns in plain words why an address can't be bound.
func ExplainListen(address string, err error) error {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case op != nil && op.Net == "unix":
		return err // it names the path and the cause
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("%s is in use by another process", address)
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return fmt.Errorf("this machine does not have the address %s", address)
	case errors.Is(err, syscall.EACCES):
		return fmt.Errorf("this user may not listen on %s: ports below 1024 need root", address)
	}
	if unknown, ok := errors.AsType[*net.DNSError](err); ok {
		return fmt.Errorf("%s: the name %q can't be resolved; give an address of this machine, "+
			"or only :PORT for all of them", address, unknown.Name)
	}
	return err
}

// checkListen makes sure that the peer address can be bound.
func (c *Config) checkListen() error {
	if c.Listener != nil || c.hooks.listen != nil {
		return nil
	}
	for _, u := range netaddr.Split(c.Listen) {
		l, err := u.Listen(c.ReusePort)
		if err != nil {
			return kv.Invalid("peer: %v", ExplainListen(u.Addr, err))
		}
		if err := l.Close(); err != nil {
			return err
		}
	}
	return nil
}
