package nodetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestRenameWithTLS: a renamed node keeps its certificate, which has the old name, also if
// the others allow only certain names.
func TestRenameWithTLS(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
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
	suite.SkipIfQuick(t)
	t.Parallel()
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

// TestRevertOfAllMachines follows docs/guide/old-copies.md. All nodes of a cluster with two shards
// get copies of different moments. The older two stop, and name the commands. After these, the
// cluster has the state of the newest copy.
func TestRevertOfAllMachines(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	c := startCluster(t, "m")
	for round, i := range []int{0, 1, 0, 2} { // the third round puts time between the last copies
		c.put(i, "a", fmt.Sprint("round ", round))
		c.put(i, "z", fmt.Sprint("round ", round))
		c.terminate(i)
		if dir := c.processes[i].dir; round != 2 {
			if err := os.CopyFS(dir+".copy", os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
		}
		c.start(i)
		c.awaitReady(0, 1, 2)
	}
	for i, p := range c.processes {
		c.kill(i)
		c.rename(p.dir, p.dir+".lost")
		c.rename(p.dir+".copy", p.dir)
	}
	for i := range c.processes {
		c.start(i)
	}
	for _, p := range c.processes[:2] {
		await(t, p.name+" to refuse", func(context.Context) error {
			if p.Running() || !strings.Contains(p.output.String(), "miruvor recover report") {
				return errors.New(c.outputs())
			}
			return nil
		})
	}
	if out, _ := c.command("status"); !strings.Contains(out, "miruvor recover") {
		t.Errorf("the status does not name the command:\n%s", out)
	}
	c.terminate(2)
	plan := []string{"recover", "plan"}
	for _, p := range c.processes {
		plan = append(plan, c.saveOutput("recover", "report", p.dir))
	}
	file := c.saveOutput(plan...)
	for _, p := range c.processes {
		c.mustRun("recover", "apply", p.dir, file, "--accept-data-loss")
	}
	c.startAll()
	for _, key := range []string{"a", "z"} {
		if out, err := c.command("get", key); err != nil || !strings.Contains(out, "round 3") {
			t.Errorf("%s is %q, %v", key, out, err)
		}
	}
	c.check()
}

// saveOutput runs a command, and returns a file with its standard output.
func (c *cluster) saveOutput(args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), os.Args[0], args...)
	cmd.Env = append(os.Environ(), processVariable+"=1")
	_, errInput := cmd.StdinPipe() // the command would end with its input
	out, err := cmd.Output()
	file := filepath.Join(c.t.TempDir(), "output")
	if err := errors.Join(errInput, err, os.WriteFile(file, out, 0o600)); err != nil {
		c.t.Fatalf("%v: %v", args, err)
	}
	return file
}
