package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/server"
)

// watchDemo shows the state of the cluster every second, until ctx ends or a node fails.
func watchDemo(ctx context.Context, cluster server.Group, s *term.Screen) error {
	ended := make(chan error, 1)
	go func() { ended <- cluster.Wait(ctx) }()
	var writes throughput
	for {
		if statuses := cluster.Statuses(ctx); ctx.Err() == nil { // after Ctrl-C no node answers
			s.Show(demoState(statuses), writes.measure(statuses, time.Now()))
		}
		select {
		case err := <-ended:
			return err
		case <-time.After(time.Second):
		}
	}
}

// demoState returns the state of the cluster in a line, without numbers that change all
// the time.
func demoState(statuses []kv.Status) string {
	ready := 0
	names := map[kv.NodeID]string{}
	terms, leaders := map[kv.ShardID]uint64{}, map[kv.ShardID]kv.NodeID{}
	for _, status := range statuses {
		names[status.Node] = status.Name
		if status.Ready {
			ready++
		}
		for _, shard := range status.Shards {
			if shard.Term >= terms[shard.ID] && shard.Leader != 0 {
				terms[shard.ID], leaders[shard.ID] = shard.Term, shard.Leader
			}
		}
	}
	leads := map[kv.NodeID]int{}
	for id, leader := range leaders {
		if id != kv.SystemShard {
			leads[leader]++
		}
	}
	var words []string
	for id, name := range names {
		words = append(words, fmt.Sprintf("%s leads %d", name, leads[id]))
	}
	slices.Sort(words)
	return fmt.Sprintf("%d of %d nodes ready, %s", ready, len(statuses), strings.Join(words, ", "))
}

// throughput measures how fast the revision grows.
type throughput struct {
	revision kv.Revision
	at       time.Time
}

func (p *throughput) measure(statuses []kv.Status, now time.Time) string {
	revision := p.revision
	for _, status := range statuses {
		revision = max(revision, status.Revision)
	}
	before := *p
	*p = throughput{revision, now}
	seconds := now.Sub(before.at).Seconds()
	if before.at.IsZero() || seconds <= 0 {
		return fmt.Sprintf("revision %d", int64(revision))
	}
	perSecond := float64(revision-before.revision) / seconds
	return fmt.Sprintf("revision %d, %.0f writes/s", int64(revision), perSecond)
}
