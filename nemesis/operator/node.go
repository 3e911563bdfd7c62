package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// archiveName is the folder of scheduled backups.
const archiveName = "scheduled"

// splitKeys are those of a set-up with shards.
var splitKeys = []string{"g", "m", "t"}

// node is a process with its settings. Its data directory has its name.
type node struct {
	processes.Process
	name, endpoint, peer string
	settings             map[string]any
	// program is the one that it was last started with.
	program string
	// args, unless nil, replace the command start and the settings.
	args []string
}

// newPlainNode returns a node without the features of the set-up.
func (c *cluster) newPlainNode() *node {
	client, err := processes.FreeAddress()
	c.must(err)
	peer, err := processes.FreeAddress()
	c.must(err)
	n := &node{name: c.newName("n"), endpoint: "http://" + client, peer: peer}
	n.settings = map[string]any{"name": n.name, "data": n.name, "client": client, "peer": peer}
	n.Command = func() (*exec.Cmd, error) {
		args := n.args
		if args == nil {
			args = []string{"start", "--config", c.configure(n)}
		}
		cmd := exec.Command(n.program, args...)
		cmd.Dir, cmd.Env = c.dir, []string{"TMPDIR=" + c.dir}
		return cmd, nil
	}
	log := c.path(n.name + ".log")
	n.Launch = func(cmd *exec.Cmd) error {
		file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			return err
		}
		cmd.Stdout, cmd.Stderr = file, file
		return errors.Join(cmd.Start(), file.Close())
	}
	n.OnExit = func(err error) { c.failf("%s has ended (%v), see %s", n.name, err, log) }
	return n
}

func (c *cluster) newNode() *node {
	n := c.newPlainNode()
	maps.Copy(n.settings, map[string]any{
		"backup-to": c.path(archiveName), "backup-every": "2s", "backup-history": true,
		"bcrypt-cost": 4,
	})
	if c.has(shards) && !c.wasStandby {
		n.settings["initial-shards"], n.settings["split-at"] = len(splitKeys)+1, splitKeys
	}
	if c.has(prefixTenants) {
		n.settings["prefix-tenants"] = true
	}
	if c.has(withTLS) {
		c.run("cert node %s 127.0.0.1", n.name)
		n.endpoint = strings.Replace(n.endpoint, "http", "https", 1)
		maps.Copy(n.settings, map[string]any{
			"cert-file": n.name + ".crt", "key-file": n.name + ".key",
			"client-ca-file": "ca.crt", "peer-ca-file": "ca.crt",
		})
	}
	return n
}

// configure writes a node's settings, and returns the name of the file.
func (c *cluster) configure(n *node) string {
	if _, err := os.Stat(c.path(n.name)); err != nil && c.has(rocksDB) && c.program != c.older {
		n.settings["storage-engine"] = "rocksdb"
	}
	text, err := json.Marshal(n.settings) // which is YAML too
	c.must(err)
	c.must(os.WriteFile(c.path(n.name+".yaml"), text, 0o644))
	return n.name + ".yaml"
}

// listFounders gives all nodes the same initial-cluster.
func (c *cluster) listFounders() {
	founders := map[string]string{}
	for _, n := range c.nodes {
		founders[n.name] = n.peer
		n.settings["initial-cluster"] = founders
	}
}

// start starts nodes with the installed program.
func (c *cluster) start(nodes ...*node) {
	for _, n := range nodes {
		if c.ctx.Err() == nil {
			c.transcript.Print("start ", n.name)
			n.program = c.program
			c.must(n.Start())
		}
	}
}

// join starts nodes with the address of a member.
func (c *cluster) join(member *node, nodes ...*node) {
	for _, n := range nodes {
		n.settings["join"], n.settings["initial-cluster-state"] = []string{member.peer}, "existing"
	}
	c.start(nodes...)
}

func (c *cluster) stop(nodes ...*node) {
	for _, n := range nodes {
		c.transcript.Print("stop ", n.name)
		if err := n.Stop(patience); err != nil {
			c.failf("stopping %s: %w", n.name, err)
		}
	}
}

func (c *cluster) restart(n *node) {
	c.stop(n)
	c.start(n)
	c.awaitWell()
}

func (c *cluster) kill(nodes ...*node) {
	for _, n := range nodes {
		if n.Running() {
			c.transcript.Print("kill ", n.name)
			n.Kill()
		}
	}
}

// wipe kills nodes, and removes their directories unless these may explain a failure.
func (c *cluster) wipe(nodes ...*node) {
	c.kill(nodes...)
	for _, n := range nodes {
		if c.ctx.Err() == nil {
			c.transcript.Print("remove the directory of ", n.name)
			c.must(os.RemoveAll(c.path(n.name)))
		}
	}
}

// awaitReady waits until each of these nodes says that it is ready.
func (c *cluster) awaitReady(nodes ...*node) {
	for _, n := range nodes {
		c.awaitCall(n.name, root, []*node{n},
			func(ctx context.Context, client *httpclient.Client) error {
				status, err := client.Status(ctx)
				if err == nil && !status.Ready {
					return errors.New("it is not ready")
				}
				return err
			})
	}
}

// awaitWell is the guides' "until all is well".
func (c *cluster) awaitWell() {
	c.awaitReady(c.nodes...)
	c.await("all to be well", func(context.Context) error {
		out, err := c.try("status")
		if err == nil && !strings.Contains(out, "all is well") {
			return fmt.Errorf("the status is:\n%s", out)
		}
		return err
	})
}

// upgrading reports whether a node still runs the older release.
func (c *cluster) upgrading() bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool { return n.program == c.older })
}

func without[T comparable](all []T, some ...T) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return slices.Contains(some, v) })
}

func endpoints(nodes []*node) (list []string) {
	for _, n := range nodes {
		list = append(list, n.endpoint)
	}
	return list
}

// nameList returns the nodes' names, with commas.
func nameList(nodes []*node) string {
	var list []string
	for _, n := range nodes {
		list = append(list, n.name)
	}
	return strings.Join(list, ",")
}
