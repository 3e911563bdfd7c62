package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestRenameWithTLS: a renamed node keeps its certificate, which has the old name, also if
// the others allow only certain names.
func TestRenameWithTLS(t *testing.T) {
	c, dir := planCluster(t, ""), t.TempDir()
	c.mustRun("cert", "authority", "--dir", dir)
	for _, p := range c.processes {
		c.mustRun("cert", "node", p.name, "127.0.0.1", "--dir", dir)
		p.args = append(p.args, "--peer-ca-file", filepath.Join(dir, "ca.crt"),
			"--peer-cert-file", filepath.Join(dir, p.name+".crt"),
			"--peer-key-file", filepath.Join(dir, p.name+".key"),
			"--peer-allowed-names", "n1,n2,n3")
	}
	c.startAll()
	c.terminate(0)
	renamed := c.processes[0]
	renamed.args[slices.Index(renamed.args, "--name")+1] = "west"
	c.start(0)
	for _, p := range c.processes {
		await(t, p.name+" to list the new name", func(ctx context.Context) error {
			st, err := p.client.Status(ctx)
			if err == nil && (st.Nodes[0].Name != "west" || !st.Nodes[0].Connected) {
				err = fmt.Errorf("it lists %+v%s", st.Nodes[0], c.outputs())
			}
			return err
		})
	}
	c.terminate(1)
	c.put(0, "a", "needs west and n3")
	c.start(1)
	c.awaitReady(1)
	c.check()
}

// TestOldCopiesOfMostDirectories follows docs/guide/old-copies.md. Two nodes get copies of
// directories that were replaced since. They stop, and the third is recovered.
func TestOldCopiesOfMostDirectories(t *testing.T) {
	c := startCluster(t)
	for _, i := range []int{1, 2} {
		c.terminate(i)
		c.rename(c.processes[i].dir, c.processes[i].dir+".copy")
		c.start(i)
		c.awaitReady(0, 1, 2)
	}
	c.put(0, "a", "newer than the copies")
	c.kill(1)
	c.kill(2)
	for _, i := range []int{1, 2} {
		p := c.processes[i]
		c.rename(p.dir, p.dir+".lost")
		c.rename(p.dir+".copy", p.dir)
		c.start(i)
		await(t, p.name+" to stop", func(context.Context) error {
			if p.Running() {
				return errors.New("it runs" + c.outputs())
			}
			return nil
		})
		if out := p.output.String(); !strings.Contains(out, "see miruvor recover --help") {
			t.Errorf("%s ends with:\n%s", p.name, out)
		}
		c.rename(p.dir, p.dir+".old")
	}
	c.terminate(0)
	c.mustRun("recover", c.processes[0].dir, "--lost", "n2,n3", "--accept-data-loss")
	c.startAll()
	if out, err := c.command("get", "a"); err != nil || !strings.Contains(out, "newer than") {
		t.Errorf("a is %q, %v", out, err)
	}
	c.check()
}

func (c *cluster) mustRun(args ...string) {
	c.t.Helper()
	if out, err := c.run(args...); err != nil {
		c.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func (c *cluster) rename(from, to string) {
	c.t.Helper()
	if err := os.Rename(from, to); err != nil {
		c.t.Fatal(err)
	}
}

// put writes a key at a node, and waits until that has applied it.
func (c *cluster) put(i int, key, value string) {
	c.t.Helper()
	client := c.processes[i].client
	req := kv.PutRequest{Key: []byte(key), Value: []byte(value)}
	if _, err := kv.Put(c.t.Context(), client, req); err != nil {
		c.t.Fatalf("put %s: %v%s", key, err, c.outputs())
	}
	await(c.t, key+" to be applied", func(ctx context.Context) error {
		got, err := client.Range(ctx, kv.RangeRequest{
			Range: kv.PointRange(req.Key), Serializable: true,
		})
		if err == nil && len(got.KVs) == 0 {
			err = errors.New("it is not there")
		}
		return err
	})
}
