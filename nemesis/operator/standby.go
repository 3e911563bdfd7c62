package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
)

// swap points the commands and the owners to the other cluster.
func (c *cluster) swap() { c.nodes, c.others = c.others, c.nodes }

// atOther calls f with the commands and the owners pointed to the other cluster.
func (c *cluster) atOther(f func()) {
	c.swap()
	defer c.swap()
	f()
}

// addStandby follows the beginning of standby.md, unless there is a standby.
func (c *cluster) addStandby() {
	if c.others != nil {
		return
	}
	for range c.nodes {
		c.others = append(c.others, c.newNode())
	}
	c.amidWrites(func() { c.atOther(c.foundStandby) })
	c.finishUpgrade()
	c.atOther(c.awaitPromotable)
}

// foundStandby starts all nodes, which have no directories, as a follower with one shard.
func (c *cluster) foundStandby() {
	c.listFounders()
	unfit := []string{"initial-shards", "split-at", "join", "initial-cluster-state"}
	for _, n := range c.nodes {
		for _, key := range unfit {
			delete(n.settings, key)
		}
	}
	c.startFollowing()
}

// startFollowing starts all nodes with the other cluster's endpoints. The setting stays for all
// later procedures.
func (c *cluster) startFollowing() {
	for _, n := range c.nodes {
		n.settings["follow"] = endpoints(c.others)
		if c.has(withTLS) {
			maps.Copy(n.settings, map[string]any{
				"follow-cacert": "ca.crt", "follow-cert": "root.crt", "follow-key": "root.key",
			})
		} else if c.has(users) {
			n.settings["follow-user"] = "root:root"
		}
	}
	c.start(c.nodes...)
}

func (c *cluster) awaitPromotable() {
	c.awaitReady(c.nodes...)
	c.awaitStatus("promotion: possible now")
}

// awaitStatus waits until the status has these words, whatever its exit code.
func (c *cluster) awaitStatus(words string) {
	c.await(fmt.Sprintf("the status to say %q", words), func(context.Context) error {
		if out, _ := c.try("status"); !hasWords(out, words) {
			return fmt.Errorf("it is:\n%s", out)
		}
		return nil
	})
}

// dropOther ends a procedure with one cluster.
func (c *cluster) dropOther() {
	c.wipe(c.others...)
	c.others = nil
	c.awaitWell()
}

// dropSource is dropOther after a promotion.
func (c *cluster) dropSource() {
	c.kill(c.others...)
	c.run("promote --source-gone")
	c.wasStandby = true
	c.dropOther()
}

// splitAgain gives a former standby the shards of the set-up, which its settings lack.
func (c *cluster) splitAgain() {
	if c.has(shards) && c.wasStandby {
		for _, key := range splitKeys {
			c.run("shard split %s --wait", key)
		}
		c.awaitWell()
	}
}

var keptPattern = regexp.MustCompile(`earlier keys: (\S+)`)

// awaitKept waits until the files that the status names have the keys of each of these owners.
func (c *cluster) awaitKept(want ledgers) {
	c.await("the files with the earlier keys", func(context.Context) error {
		out, _ := c.try("status")
		var files []contents
		for _, m := range keptPattern.FindAllStringSubmatch(out, -1) {
			got, err := c.readKept(m[1])
			c.must(err)
			files = append(files, got)
		}
		for o, l := range want {
			fits := func(got contents) bool { return l.allows(got) == nil }
			if !slices.ContainsFunc(files, fits) {
				return fmt.Errorf("none has those of %s:\n%s", o.tenant, out)
			}
		}
		return nil
	})
}

func (c *cluster) readKept(name string) (contents, error) {
	file, err := os.Open(c.path(strings.TrimPrefix(name, c.dir)))
	if err != nil {
		return nil, err
	}
	got := contents{}
	_, err = etcdfile.Read(name, file, etcdfile.Sink{Version: func(v *etcdfile.Version) error {
		got[string(v.Key)] = string(v.Value)
		return nil
	}})
	return got, errors.Join(err, file.Close())
}
