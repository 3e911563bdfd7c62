package main

import (
	"context"
	"errors"
	"fmt"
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
	counts map[string][]string
}

// measure runs a system, and fills its columns.
func (o *options) measure(ctx context.Context, s cluster.System, plain, users *column) (err error) {
	c, err := cluster.StartApart(s, o.dir, 3, o.roundTrip)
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
	plain.title, users.title = s.Name(), s.Name()+", users"
	if plain.counts, err = o.count(ctx, c, members, false); err != nil {
		return err
	}
	if members, err = leaderAndFollower(ctx, members); err != nil {
		return err
	}
	if err := members[0].EnableUsers(ctx); err != nil {
		return err
	}
	users.counts, err = o.count(ctx, c, members, true)
	return err
}

func leaderAndFollower(ctx context.Context, all []*trips.Client) ([]*trips.Client, error) {
	for i, member := range all {
		if leads, err := member.Leads(ctx); leads || err != nil {
			return []*trips.Client{member, all[(i+1)%len(all)]}, err
		}
	}
	return nil, errors.New("there is no steady leader")
}

// count times all requests at each member, without the delay and with it.
func (o *options) count(
	ctx context.Context, c *cluster.Cluster, members []*trips.Client, users bool,
) (map[string][]string, error) {
	counts := map[string][]string{}
	for _, member := range members {
		c.SetRoundTrip(0)
		near, err := member.Time(ctx, users, o.times)
		if err != nil {
			return nil, err
		}
		c.SetRoundTrip(o.roundTrip)
		far, err := member.Time(ctx, users, o.times)
		if err != nil {
			return nil, err
		}
		for name := range far {
			counts[name] = append(counts[name], strconv.Itoa(o.tripsOf(near[name], far[name])))
		}
	}
	return counts, nil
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
