package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// The users of -neighbors. Each has its name as its password.
const (
	quietUser = "quiet"
	loudUser  = "loud"
)

const quietPerSecond = 100

// guests is the -neighbors without authentication. Both callers then have the same address.
const guests = "guests"

// user returns a name to sign in with, or none.
func (o *options) user(name string) string {
	if o.neighbors == guests {
		return ""
	}
	return name
}

// addNeighbors enables authentication, with two users or tenants.
func (r *rig) addNeighbors(ctx context.Context) error {
	if r.opts.neighbors == guests {
		return nil
	}
	commands := []string{"user add root:root --role root"}
	for _, name := range []string{quietUser, loudUser} {
		commands = append(commands, "role add "+name,
			fmt.Sprintf("role grant-permission %s readwrite %[1]s/ --prefix", name),
			fmt.Sprintf("user add %s:%[1]s --role %[1]s", name))
	}
	commands = append(commands, "auth enable")
	if r.opts.neighbors == "tenants" {
		const create = "tenant create %s --for %[1]s --user root:root"
		commands = append(commands, fmt.Sprintf(create, quietUser), fmt.Sprintf(create, loudUser))
	}
	for _, line := range commands {
		args := append(strings.Fields(line), "--endpoints", r.cluster.Endpoints[0])
		if out, err := exec.CommandContext(ctx, r.opts.binary, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("miruvor %s: %w: %s", line, err, out)
		}
	}
	return nil
}

// runNeighbors prints how a quiet caller fares beside each flood, which goes to the first node.
func (r *rig) runNeighbors(ctx context.Context) (err error) {
	if err := r.addNeighbors(ctx); err != nil {
		return err
	}
	r.keeper, err = newKeeper(r.cluster.Endpoints, r.opts.user(quietUser), r.opts.leases)
	if err != nil {
		return err
	}
	fmt.Println("| flood | served/s | refused/s | quiet p50 | p99, same node | p99, other nodes " +
		"| p99, events | failed | leases lost |\n" + strings.Repeat("|---", 9) + "|")
	for name := range strings.SplitSeq(r.opts.floods, ",") {
		if err := r.beside(ctx, name); err != nil {
			return fmt.Errorf("flood %s: %w", name, err)
		}
	}
	return nil
}

// beside prints the row of a flood. The flood has a process of its own, or its goroutines would
// delay those of the quiet caller.
func (r *rig) beside(ctx context.Context, name string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, self, "-floods", name, "-flood-at", r.cluster.Endpoints[0],
		"-length", r.opts.length.String(), "-neighbors", r.opts.neighbors)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	lines := bufio.NewScanner(out)
	if lines.Scan() { // it begins
		var columns string
		columns, err = r.measureQuiet(ctx)
		lines.Scan()
		fmt.Printf("| %s | %s | %s | %d |\n", name, lines.Text(), columns, r.keeper.lost())
	}
	return errors.Join(err, cmd.Wait())
}

// measureQuiet puts in an open loop, half at the flooded node, and watches the puts there.
func (r *rig) measureQuiet(ctx context.Context) (columns string, err error) {
	const key = quietUser + "/key"
	var same, other, events loadgen.Histogram
	var failed atomic.Int64
	watching, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	watch := r.keeper.clients[0].Watch(watching, key)
	go func() {
		defer close(ended)
		timeEvents(watch, &events)
	}()
	plan := loadgen.Plan{Clients: 5 * quietPerSecond, Rate: quietPerSecond, Duration: r.opts.length}
	err = plan.Run(ctx, func(ctx context.Context, c loadgen.Call) error {
		ctx, cancel := context.WithTimeout(ctx, r.opts.patience)
		defer cancel()
		node, latencies, began := [...]int{0, 1, 0, 2}[c.Number%4], &same, time.Now()
		if node != 0 {
			latencies = &other
		}
		if _, err := r.keeper.clients[node].Put(ctx, key, began.Format(time.RFC3339Nano)); err != nil {
			failed.Add(1)
		}
		latencies.Add(time.Since(began))
		return nil
	})
	stop()
	<-ended
	ms := func(h *loadgen.Histogram, q float64) float64 { return h.Quantile(q).Seconds() * 1000 }
	return fmt.Sprintf("%.0f ms | %.0f ms | %.0f ms | %.0f ms | %d", ms(&same, 0.5), ms(&same, 0.99),
		ms(&other, 0.99), ms(&events, 0.99), failed.Load()), err
}

func timeEvents(watch clientv3.WatchChan, latencies *loadgen.Histogram) {
	for resp := range watch {
		for _, e := range resp.Events {
			if began, err := time.Parse(time.RFC3339Nano, string(e.Kv.Value)); err == nil {
				latencies.Add(time.Since(began))
			}
		}
	}
}
