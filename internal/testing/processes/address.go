package processes

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
)

// Ports are below those that systems give to outgoing connections, which would otherwise
// take them before the node does.
const (
	portMin   = 20_000
	portCount = 10_000
)

// used are the ports that FreeAddress has returned.
var used sync.Map

// FreeAddress returns an address on loopback that nobody listens on. It returns each only
// once.
func FreeAddress() (string, error) {
	for range portCount {
		port := portMin + rand.IntN(portCount)
		if _, taken := used.LoadOrStore(port, true); taken {
			continue
		}
		address := fmt.Sprintf("127.0.0.1:%d", port)
		if l, err := net.Listen("tcp", address); err == nil {
			return address, l.Close()
		}
	}
	return "", errors.New("there is no free port")
}
