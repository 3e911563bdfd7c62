// Package cluster runs the servers that are measured: processes of one system, on loopback or on
// a Network.
//
// It owns the processes, their ports and directories, and reads their CPU time and memory. A
// Cluster is for one caller; Stop ends its processes and waits for them. What the processes print
// goes to a file beside their data.
package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

const (
	// lastLines is how much an error shows of the output of a process.
	lastLines = 5
	stopMax   = 20 * time.Second
	startMax  = 60 * time.Second
)

// Member is a node that is to be started.
type Member struct {
	Name   string
	Dir    string
	Client string // host:port
	Peer   string
	// Link, if set, is where other members reach Peer, with a delay.
	Link string
}

// advertised is the address at which other members reach this one.
func (m Member) advertised() string { return cmp.Or(m.Link, m.Peer) }

// System is what is compared.
type System interface {
	Name() string
	// Command starts one of the members with what the user left at its default, and data on disk.
	Command(m Member, all []Member) *exec.Cmd
}

// Cluster is a running system.
type Cluster struct {
	System    System
	Endpoints []string // host:port, of clients
	dir       string
	founders  []Member
	members   []Member
	commands  []*exec.Cmd // that started them first
	processes []*process
	apart     Apart
	links     []*link
}

// process is a member's process, with the file that has its output.
type process struct {
	*processes.Process
	output *os.File
}

// Start runs as many members, with directories below dir, and waits until their ports are open.
func Start(s System, dir string, members int) (*Cluster, error) {
	return StartApart(s, dir, members, Apart{})
}

// Apart says what lies between the members. At most one field is set.
type Apart struct {
	// RoundTrip is the least time from one to another and back.
	RoundTrip time.Duration
	// Network is one that no other cluster uses.
	Network *Network
}

// StartApart is Start with something between the members.
func StartApart(s System, dir string, members int, apart Apart) (*Cluster, error) {
	c := &Cluster{System: s, dir: dir, apart: apart}
	for i := range members {
		m, err := c.plan(i)
		if err != nil {
			return nil, errors.Join(err, c.Stop())
		}
		c.founders = append(c.founders, m)
	}
	for _, m := range c.founders {
		if err := c.run(m); err != nil {
			return nil, errors.Join(err, c.Stop())
		}
	}
	for i, m := range c.founders {
		if err := c.processes[i].await(m); err != nil {
			return nil, errors.Join(err, c.Stop())
		}
	}
	return c, nil
}

// Add runs one more member, with flags that make it join, and waits until its port is open.
func (c *Cluster) Add(flags ...string) error {
	i := len(c.members)
	m, err := c.plan(i)
	if err == nil {
		err = c.run(m, flags...)
	}
	if err != nil {
		return err
	}
	return c.processes[i].await(m)
}

// plan chooses the directory and the ports of a member.
func (c *Cluster) plan(i int) (Member, error) {
	client, err := processes.FreeAddress()
	peer, peerErr := processes.FreeAddress()
	if err := errors.Join(err, peerErr); err != nil {
		return Member{}, fmt.Errorf("cluster: %w", err)
	}
	name := fmt.Sprintf("n%d", i+1)
	dir := filepath.Join(c.dir, c.System.Name(), name)
	m := Member{Name: name, Dir: dir, Client: client, Peer: peer}
	switch {
	case c.apart.Network != nil:
		var host string
		host, err = c.apart.Network.addHost(i + 1)
		m.Client, m.Peer = host+":2379", host+":2380"
	case c.apart.RoundTrip > 0:
		m.Link, err = c.addLink(peer)
	}
	return m, err
}

// addLink returns a new address that leads to a peer address.
func (c *Cluster) addLink(peer string) (string, error) {
	address, err := processes.FreeAddress()
	if err != nil {
		return "", err
	}
	l, err := newLink(address, peer, c.apart.RoundTrip)
	if err != nil {
		return "", err
	}
	c.links = append(c.links, l)
	return address, nil
}

// run starts a new member.
func (c *Cluster) run(m Member, flags ...string) error {
	cmd := c.System.Command(m, c.founders)
	cmd.Args = append(cmd.Args, flags...)
	if err := dropCapabilities(cmd); err != nil {
		return err
	}
	if c.apart.Network != nil {
		cmd = c.apart.Network.on(len(c.members)+1, cmd)
	}
	p, err := start(cmd, m)
	if err != nil {
		return err
	}
	c.Endpoints, c.members = append(c.Endpoints, m.Client), append(c.members, m)
	c.commands, c.processes = append(c.commands, cmd), append(c.processes, p)
	return nil
}

func start(cmd *exec.Cmd, m Member) (*process, error) {
	if err := os.MkdirAll(m.Dir, 0o700); err != nil {
		return nil, err
	}
	output, err := os.OpenFile(m.Dir+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	cmd.Stdout, cmd.Stderr = output, output
	p := &processes.Process{Command: func() (*exec.Cmd, error) { return cmd, nil }}
	if err := p.Start(); err != nil {
		return nil, errors.Join(err, output.Close())
	}
	return &process{p, output}, nil
}

// await waits until the client port is open.
func (p *process) await(m Member) error {
	deadline := time.Now().Add(startMax)
	for {
		conn, err := net.Dial("tcp", m.Client)
		if err == nil {
			return conn.Close()
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("cluster: %s: %w after %v", m.Name, err, startMax)
		}
		select {
		case <-p.Done():
			return fmt.Errorf("cluster: %s ended: %v\n%s", m.Name, p.Wait(), p.lastOutput())
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// lastOutput returns the end of what the process has printed. Callers remove the file when
// they fail, so its name would be of no use in an error.
func (p *process) lastOutput() string {
	text, err := os.ReadFile(p.output.Name())
	if err != nil {
		return err.Error()
	}
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-lastLines):], "\n")
}

// Stop asks all processes to stop, ends those that don't, and waits for them.
func (c *Cluster) Stop() error {
	errs := make([]error, len(c.processes))
	var stopping sync.WaitGroup
	for i, p := range c.processes {
		stopping.Go(func() {
			_ = p.Stop(stopMax) // etcd ends by the signal
			errs[i] = p.output.Close()
		})
	}
	stopping.Wait()
	for _, l := range c.links {
		errs = append(errs, l.close())
	}
	return errors.Join(errs...)
}
