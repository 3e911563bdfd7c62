package cluster

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// Network gives each member a network namespace, and a link whose rate is limited each way. So each
// has a bottleneck of its own, although all share the processors. Clients and peers both use that
// link. The process that makes the network reaches it without a limit.
//
//	member 1 ── host1 ─┐
//	member 2 ── host2 ─┼─ router ── host0 ── this process
//
// It changes the routes of its process, and /run/netns. So that process must have namespaces of its
// own. The network ends with them.
type Network struct {
	// number tells it from others of this process.
	number int32
	mbit   int
}

var networks atomic.Int32

// CheckNetworkTools returns an error if a program is missing that a Network needs.
func CheckNetworkTools() error {
	for _, program := range []string{"ip", "tc", "sysctl"} {
		if _, err := exec.LookPath(program); err != nil {
			return fmt.Errorf("limited links need the packages iproute2 and procps: %w", err)
		}
	}
	return nil
}

// Isolate returns in a process with namespaces of its own, as a Network needs. The first process
// waits for that one, and exits with its code. There is no other network in there.
func Isolate() error {
	if err := CheckNetworkTools(); err != nil {
		return err
	}
	switch inside, code, err := netlab.Isolated(); {
	case err != nil:
		return err
	case !inside:
		os.Exit(code)
	}
	return unix.Mount("tmpfs", "/run", "tmpfs", 0, "")
}

// NewNetwork returns a network whose links carry so many Mbit/s.
func NewNetwork(mbit int) (*Network, error) {
	n := &Network{number: networks.Add(1), mbit: mbit}
	own := fmt.Sprint("net", n.number)
	return n, runLines(
		"ip netns add "+n.router(),
		"ip netns exec "+n.router()+" sysctl -qw net.ipv4.ip_forward=1",
		fmt.Sprintf("ip link add %s up type veth peer name host0 netns %s", own, n.router()),
		fmt.Sprintf("ip address add %s.2/24 dev %s", n.subnet(0), own),
		fmt.Sprintf("ip -n %s address add %s.1/24 dev host0", n.router(), n.subnet(0)),
		fmt.Sprintf("ip -n %s link set host0 up", n.router()),
		fmt.Sprintf("ip route add %s.0/16 via %[1]s.1", n.subnet(0)))
}

func (n *Network) router() string            { return fmt.Sprint("router", n.number) }
func (n *Network) namespace(host int) string { return fmt.Sprintf("net%d-host%d", n.number, host) }
func (n *Network) subnet(host int) string    { return fmt.Sprintf("10.%d.%d", n.number, host) }

// addHost makes the namespace of a host, from 1 on, and returns its IP address.
func (n *Network) addHost(host int) (string, error) {
	own, router, port := n.namespace(host), n.router(), fmt.Sprint("host", host)
	limit := fmt.Sprintf("root tbf rate %dmbit burst %d latency 100ms", n.mbit,
		max(32<<10, n.mbit<<9)) // at least what it carries in 4 ms
	return n.subnet(host) + ".2", runLines(
		"ip netns add "+own,
		fmt.Sprintf("ip -n %s link add %s up type veth peer name eth0 netns %s", router, port, own),
		fmt.Sprintf("ip -n %s address add %s.1/24 dev %s", router, n.subnet(host), port),
		fmt.Sprintf("ip -n %s address add %s.2/24 dev eth0", own, n.subnet(host)),
		fmt.Sprintf("ip -n %s link set eth0 up", own),
		fmt.Sprintf("ip -n %s link set lo up", own),
		fmt.Sprintf("ip -n %s route add default via %s.1", own, n.subnet(host)),
		fmt.Sprintf("tc -n %s qdisc add dev eth0 %s", own, limit),
		fmt.Sprintf("tc -n %s qdisc add dev %s %s", router, port, limit))
}

// on returns a command that runs cmd on a host, in the same process.
func (n *Network) on(host int, cmd *exec.Cmd) *exec.Cmd {
	args := slices.Concat([]string{"netns", "exec", n.namespace(host), cmd.Path}, cmd.Args[1:])
	moved := exec.Command("ip", args...)
	moved.Env = cmd.Env
	return moved
}

// runLines runs commands whose words have no spaces, until one fails.
func runLines(lines ...string) error {
	for _, line := range lines {
		words := strings.Fields(line)
		if said, err := exec.Command(words[0], words[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("cluster: %s: %w: %s", line, err, bytes.TrimSpace(said))
		}
	}
	return nil
}

// Traffic counts the bytes of packets, with their headers.
type Traffic struct {
	// Peers are those that members have sent to one another.
	Peers int64
	// Links has those of each direction of each member's link.
	Links []int64
}

// Traffic returns what the network of a cluster has carried, and nothing if it has none.
func (c *Cluster) Traffic() (t Traffic, _ error) {
	if c.apart.Network == nil {
		return t, nil
	}
	router := c.apart.Network.router()
	table, err := exec.Command("ip", "netns", "exec", router, "cat", "/proc/net/dev").Output()
	if err != nil {
		return t, fmt.Errorf("cluster: the counters of %s: %w", router, err)
	}
	for host := range len(c.members) + 1 {
		_, line, _ := strings.Cut(string(table), fmt.Sprintf("host%d:", host))
		var counters [9]int64 // eight of what the router has received, then the bytes it has sent
		fields := strings.Fields(line)
		for i := range min(len(fields), len(counters)) {
			counters[i], _ = strconv.ParseInt(fields[i], 10, 64) // the kernel writes numbers
		}
		if from, to := counters[0], counters[8]; host == 0 {
			t.Peers -= to
		} else {
			t.Peers, t.Links = t.Peers+from, append(t.Links, from, to)
		}
	}
	return t, nil
}
