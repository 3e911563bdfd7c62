package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"slices"

	"github.com/miruvor/miruvor/internal/testing/processes"
)

// Kill ends a member at once, as kill -9 does.
func (c *Cluster) Kill(i int) error {
	p := c.processes[i]
	if !p.Running() {
		return fmt.Errorf("cluster: %s: %w", c.members[i].Name, processes.ErrNotRunning)
	}
	p.Kill()
	return p.output.Close()
}

// Wipe removes the data of a member that was killed.
func (c *Cluster) Wipe(i int) error { return os.RemoveAll(c.members[i].Dir) }

// Restart starts a member that was killed, as at first but for further flags, and waits
// until its port is open.
func (c *Cluster) Restart(i int, flags ...string) error {
	first := c.commands[i]
	cmd := exec.Command(first.Path, slices.Concat(first.Args[1:], flags)...)
	cmd.Env = first.Env
	p, err := start(cmd, c.members[i])
	if err != nil {
		return err
	}
	c.processes[i] = p
	return p.await(c.members[i])
}

// Peer is the address at which other members reach one.
func (c *Cluster) Peer(i int) string { return c.members[i].advertised() }
