package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// cluster is the state of one script. Only the script's goroutine changes it.
type cluster struct {
	shell
	setup
	rng *rand.Rand
	// older is the program of the older release, if there is one.
	older string
	// nodes begins with one that runs the installed program.
	nodes []*node
	// others are its standby or its source, during a procedure that has two clusters.
	others []*node
	// wasStandby is true once the script goes on with a promoted cluster.
	wasStandby bool
	// owners begins with that of the default tenant.
	owners []*owner
	// saved is the last backup of the whole cluster.
	saved backup
	// serial numbers the names of nodes, tenants and files.
	serial int
}

// runScript returns the part of a script that has passed.
func (o *options) runScript(s script, dir string) (passed script, err error) {
	if err := os.MkdirAll(filepath.Join(dir, archiveName), 0o755); err != nil {
		return passed, err
	}
	file, err := os.Create(filepath.Join(dir, transcriptName))
	if err != nil {
		return passed, err
	}
	defer func() { _ = file.Close() }()
	c := &cluster{setup: s.setup, older: o.older}
	c.rng = rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, o.seed, s))))
	c.shell = shell{dir: dir, env: c.variables, transcript: log.New(file, "", log.Lmicroseconds)}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	defer c.cancel(nil)
	defer func() { c.kill(slices.Concat(c.nodes, c.others)...) }()

	if s.has(rocksDB) {
		c.found(o.rocksdb)
	} else {
		c.found(o.program)
	}
	if err := context.Cause(c.ctx); err != nil {
		return passed, fmt.Errorf("the set-up: %w", err)
	}
	for i, step := range s.steps {
		c.take(step)
		if err := context.Cause(c.ctx); err != nil {
			return script{s.setup, s.steps[:i]}, fmt.Errorf("step %d, %v: %w", i+1, step, err)
		}
	}
	c.stop(c.nodes...)
	for _, n := range c.nodes {
		if n.program != c.older {
			c.run("check %s", n.name)
		}
		c.wipe(n)
	}
	return s, context.Cause(c.ctx)
}

// found follows start.md, tls.md, users.md and tenants.md.
func (c *cluster) found(program string) {
	c.program = program
	if c.has(olderRelease) {
		c.program = c.older
	}
	if c.has(withTLS) {
		c.run("cert authority")
		c.run("cert client root")
	}
	c.nodes = []*node{c.newNode(), c.newNode(), c.newNode()}
	if c.has(fiveNodes) {
		c.nodes = append(c.nodes, c.newNode(), c.newNode())
	}
	c.listFounders()
	c.start(c.nodes...)
	c.awaitWell()
	c.addOwners()
	c.write()
	c.backUp()
	c.program = program
	if c.has(olderRelease) {
		c.restart(c.nodes[0])
	}
	c.write()
	c.check()
}

func (c *cluster) take(s step) {
	c.transcript.Print("# ", s)
	if s.careless {
		s.mistakes(c)
		c.check()
	}
	s.follow(c)
	c.splitAgain()
	c.check()
	c.write()
	c.check()
}

// newName returns a name that begins with stem, and was not used before.
func (c *cluster) newName(stem string) string {
	c.serial++
	return fmt.Sprint(stem, c.serial)
}

// authEnabled reports whether the set-up has come that far.
func (c *cluster) authEnabled() bool { return c.has(users) && len(c.owners) > 0 }

// variables make commands call the cluster as root.
func (c *cluster) variables() []string {
	env := []string{"MIRUVOR_ENDPOINTS=" + strings.Join(endpoints(c.nodes), ",")}
	if c.has(withTLS) {
		return append(env, "MIRUVOR_CACERT=ca.crt", "MIRUVOR_CERT=root.crt", "MIRUVOR_KEY=root.key")
	}
	if c.authEnabled() {
		env = append(env, "MIRUVOR_USER=root:root")
	}
	return env
}

// caller is a user, whose name is also its password, and the tenant that it asks for. Both may be
// empty.
type caller struct{ user, tenant string }

var root = caller{user: "root"}

// call calls f with a client of these nodes.
func (c *cluster) call(as caller, nodes []*node, f func(*httpclient.Client) error) (err error) {
	opts := httpclient.Options{Endpoints: endpoints(nodes), Tenant: as.tenant}
	if !c.authEnabled() {
		as.user = ""
	}
	if c.has(withTLS) {
		files := certs.Files{Authority: c.path("ca.crt")}
		if as.user != "" {
			files.Cert, files.Key = c.path(as.user+".crt"), c.path(as.user+".key")
		}
		if opts.TLS, err = (&certs.ClientOptions{Files: files}).Config(); err != nil {
			return err
		}
	} else {
		opts.User, opts.Password = as.user, as.user
	}
	client, err := httpclient.New(opts)
	if err != nil {
		return err
	}
	defer client.Close()
	return f(client)
}

// awaitCall repeats f with a client of these nodes, until it succeeds.
func (c *cluster) awaitCall(
	what string, as caller, nodes []*node, f func(context.Context, *httpclient.Client) error,
) {
	c.must(c.call(as, nodes, func(client *httpclient.Client) error {
		c.await(what, func(ctx context.Context) error { return f(ctx, client) })
		return nil
	}))
}
