// Command soak runs three nodes beside misbehaving clients, and fails unless they hold up.
//
//	cd bench && go run ./soak
//
// Each node runs in a memory cgroup (memory.go). Each kind of bad client has a tenant (clients.go,
// greedy.go), and half of them go to the first node. The other two are killed in turns. Compactions
// and backups run by schedule. The run fails if
//
//   - the kernel kills a node, or one ends by itself;
//   - a well-behaved tenant loses a lease or an event, or can't write;
//   - memory, goroutines, files or disk space of the first node still grow in the last third.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/bench/command"
)

func main() { command.Main("soak", run) }

// soak is one run.
type soak struct {
	length      time.Duration
	scale       int
	binary, dir string
	system      limited
	cluster     *cluster.Cluster
	clients     sync.WaitGroup
}

const (
	nodes = 3
	// A node is killed every killInterval, and is down for one sampleInterval.
	killInterval   = 40 * time.Second
	sampleInterval = 2 * time.Second
)

func run(ctx context.Context, args []string) (err error) {
	var s soak
	flags := flag.NewFlagSet("soak", flag.ContinueOnError)
	flags.DurationVar(&s.length, "length", time.Hour, "time under load, at least a minute")
	flags.IntVar(&s.scale, "scale", 1, "multiplies the numbers of bad clients")
	flags.StringVar(&s.binary, "miruvor", "", "the program; by default it is built")
	limitMiB := flags.Int64("memory", 0,
		"the limit of each node in MiB; by default 256, or 1024 where no cgroups can be made")
	parent := flags.String("cgroup", "", "the directory in which to make cgroups; by default its own")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if s.length < time.Minute || s.scale < 1 || *limitMiB < 0 {
		return errors.New("-length must be at least 1m, -scale at least 1, and -memory positive")
	}
	if err := s.system.confine(*parent, *limitMiB); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.system.remove()) }()
	if s.dir, err = os.MkdirTemp("", "miruvor-soak-"); err != nil {
		return err
	}
	if err = s.start(); err == nil {
		err = errors.Join(s.load(ctx), s.cluster.Stop())
	}
	if err = errors.Join(s.system.checkKills(), err); err != nil {
		return fmt.Errorf("%w\nthe data and the logs are in %s", err, s.dir)
	}
	return os.RemoveAll(s.dir)
}

func (s *soak) start() (err error) {
	if s.binary == "" {
		if s.binary, err = cluster.BuildMiruvor(s.dir); err != nil {
			return err
		}
	}
	if err := os.Mkdir(filepath.Join(s.dir, "backups"), 0o700); err != nil {
		return err
	}
	s.system.Miruvor = cluster.Miruvor{Binary: s.binary, Flags: []string{
		"--auto-compaction-retention=20s", "--backup-to=" + filepath.Join(s.dir, "backups"),
		"--backup-every=1m", "--backup-keep=3m",
	}}
	s.cluster, err = cluster.Start(&s.system, s.dir, nodes)
	return err
}

// miruvor runs a command at the first node.
func (s *soak) miruvor(ctx context.Context, line string) (string, error) {
	args := append(strings.Fields(line), "--endpoints", s.cluster.Endpoints[0])
	out, err := exec.CommandContext(ctx, s.binary, args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("miruvor %s: %w: %s", line, err, out)
	}
	return string(out), nil
}

const asRoot = " --user root:root"

// addTenants gives each tenant a user of its name, which is also the password.
func (s *soak) addTenants(ctx context.Context) error {
	lines := []string{"user add root:root --role root", "auth enable"}
	for _, b := range append([]behavior{{tenant: quietTenant}}, behaviors...) {
		lines = append(lines, fmt.Sprintf("user add %s:%[1]s", b.tenant)+asRoot,
			fmt.Sprintf("tenant create %s --for %[1]s", b.tenant)+asRoot)
		if b.limits != "" {
			lines = append(lines, "tenant set "+b.tenant+" "+b.limits+asRoot)
		}
	}
	for _, line := range lines {
		if _, err := s.miruvor(ctx, line); err != nil {
			return err
		}
	}
	return nil
}

func (s *soak) load(ctx context.Context) error {
	if err := s.addTenants(ctx); err != nil {
		return err
	}
	defer s.clients.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s.clients.Go(func() { s.system.watchPeak(ctx) })
	quiet, err := s.startQuiet(ctx)
	if err != nil {
		return err
	}
	// All sign in first, or they would wait behind the wrong passwords.
	tokens := make([]string, len(behaviors))
	for i, b := range behaviors {
		if tokens[i], err = s.signIn(ctx, b.tenant); err != nil {
			return fmt.Errorf("%s: %w", b.tenant, err)
		}
	}
	for i, b := range behaviors {
		s.startBad(ctx, b, tokens[i])
	}
	samples, err := s.observe(ctx, quiet)
	if err != nil {
		return err
	}
	top, err := s.miruvor(ctx, "top --once --by holder"+asRoot)
	fmt.Println(top)
	return errors.Join(err, quiet.check(ctx), s.checkLoad(ctx), checkLevels(samples))
}
