package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/miruvor/miruvor/bench/cluster"
	"github.com/miruvor/miruvor/internal/testing/trips"
)

// settleTime is how long a new cluster gets to elect and move its leaders.
const settleTime = 10 * time.Second

// column has, by the name of a request, its round trips at the leader and at a follower.
type column struct {
	title  string
	system cluster.System
	users  bool
	counts map[string][]string
}

// columnsOf returns an empty column for each system, and then one for each with users.
func columnsOf(systems []cluster.System) []column {
	var plain, users []column
	for _, s := range systems {
		plain = append(plain, column{title: s.Name(), system: s})
		users = append(users, column{title: s.Name() + ", users", system: s, users: true})
	}
	return append(plain, users...)
}

// measure fills a column, with a cluster of its own.
func (o *options) measure(ctx context.Context, col *column) (err error) {
	dir := o.dir
	if col.users {
		dir = filepath.Join(dir, "users")
	}
	log.Printf("%s: starting three members", col.title)
	c, err := cluster.StartApart(col.system, dir, 3, cluster.Apart{RoundTrip: o.roundTrip})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	var members []*trips.Client
	for _, endpoint := range c.Endpoints {
		conn, err := grpc.NewClient("passthrough:///"+endpoint,
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		defer func() { _ = conn.Close() }()
		members = append(members, trips.NewClient(conn))
	}
	time.Sleep(settleTime)
	if members, err = leaderAndFollower(ctx, members); err != nil {
		return err
	}
	if col.users {
		if err := members[0].EnableUsers(ctx); err != nil {
			return err
		}
	}
	return o.count(ctx, c, members, col)
}

func leaderAndFollower(ctx context.Context, all []*trips.Client) ([]*trips.Client, error) {
	for i, member := range all {
		if leads, err := member.Leads(ctx); leads || err != nil {
			return []*trips.Client{member, all[(i+1)%len(all)]}, err
		}
	}
	return nil, errors.New("there is no steady leader")
}

// count times all requests at the leader and a follower. Without the delay both take about as long,
// so only the leader is timed.
func (o *options) count(
	ctx context.Context, c *cluster.Cluster, members []*trips.Client, col *column,
) error {
	var far [2]map[string][]time.Duration
	var err error
	for i, role := range []string{"the leader", "a follower"} {
		log.Printf("%s: timing %s, members %v apart", col.title, role, o.roundTrip)
		if far[i], err = members[i].Time(ctx, col.users, o.times); err != nil {
			return err
		}
	}
	log.Printf("%s: timing without the delay", col.title)
	c.SetRoundTrip(0)
	near, err := members[0].Time(ctx, col.users, o.times)
	col.counts = map[string][]string{}
	for name := range near {
		for _, took := range far {
			count := strconv.Itoa(o.tripsOf(near[name], took[name]))
			col.counts[name] = append(col.counts[name], count)
		}
	}
	return err
}

// tripsOf compares the fastest tries, which other work on the machine has delayed least.
func (o *options) tripsOf(near, far []time.Duration) int {
	added := max(0, slices.Min(far)-slices.Min(near))
	return int(added.Round(o.roundTrip) / o.roundTrip)
}

func table(columns []column) string {
	var b strings.Builder
	row := func(first string, cell func(column) string) {
		fmt.Fprintf(&b, "| %-25s |", first)
		for _, c := range columns {
			fmt.Fprintf(&b, " %-*s |", max(len(c.title), len("0 / 0")), cell(c))
		}
		b.WriteString("\n")
	}
	row("leader / follower", func(c column) string { return c.title })
	row("---", func(column) string { return "---" })
	for _, r := range trips.Requests {
		row(r.Name, func(c column) string { return strings.Join(c.counts[r.Name], " / ") })
	}
	return b.String()
}
