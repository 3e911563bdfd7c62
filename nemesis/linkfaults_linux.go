package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/testing/netlab"
)

// links is a network fault, either of the pairs in cut, or of all links of some nodes.
type links struct {
	name string
	// cut has pairs of node indexes, sender and receiver.
	cut [][2]int
	// of are the nodes whose links to other nodes have the fault: those to them if in,
	// those from them if out. Without nodes and pairs it is all links between nodes.
	// With clients, only the links between of and the clients have it.
	of      []victim
	in, out bool
	clients bool
	// condition is the condition of the links; the zero value is a cut.
	condition netlab.Condition
	// flap is how long the fault lasts, and then pauses, in turn; 0 is all the time.
	flap time.Duration

	stop    context.CancelFunc
	flaps   sync.WaitGroup
	applied rule
}

// between returns all pairs between two groups, in both directions.
func between(a, b []int) [][2]int {
	var pairs [][2]int
	for _, i := range a {
		for _, j := range b {
			pairs = append(pairs, [2]int{i, j}, [2]int{j, i})
		}
	}
	return pairs
}

func (l *links) String() string {
	var text strings.Builder
	text.WriteString(l.name)
	for i, pair := range l.cut {
		if i == 0 {
			text.WriteString(":")
		}
		fmt.Fprintf(&text, " %d→%d", pair[0]+1, pair[1]+1)
	}
	if len(l.of) > 0 {
		text.WriteString(": " + names(l.of))
	}
	switch {
	case l.in && !l.out:
		text.WriteString(" hears nobody")
	case l.out && !l.in:
		text.WriteString(" is heard by nobody")
	}
	if c := l.condition; c.Loss > 0 {
		fmt.Fprintf(&text, ", %.0f %% lost", 100*c.Loss)
	} else if c.Delay > 0 {
		fmt.Fprintf(&text, ", %v and up to %v more", c.Delay, c.Jitter.Round(time.Millisecond))
	}
	if l.flap > 0 {
		fmt.Fprintf(&text, ", every %v", l.flap)
	}
	return text.String()
}

// rule returns the rule for the fault, with its current victims.
func (l *links) rule(ctx context.Context, a *faultyCluster) rule {
	c := l.condition
	if c == (netlab.Condition{}) {
		c.Cut = true
	}
	r := rule{}
	for _, pair := range l.cut {
		r[pair] = c
	}
	of, clients := a.find(ctx, l.of), len(a.nodes)
	if len(of) == 0 && len(l.cut) == 0 {
		for i := range a.nodes {
			of = append(of, i)
		}
	}
	for _, node := range of {
		for other := range a.nodes {
			if l.in && other != node {
				r[[2]int{other, node}] = c
			}
			if l.out && other != node {
				r[[2]int{node, other}] = c
			}
		}
		if l.clients {
			r[[2]int{clients, node}], r[[2]int{node, clients}] = c, c
		}
	}
	return r
}

func (l *links) begin(ctx context.Context, a *faultyCluster) error {
	l.applied = l.rule(ctx, a)
	a.setLinks(l, l.applied)
	if l.flap > 0 {
		ctx, l.stop = context.WithCancel(ctx)
		l.flaps.Go(func() {
			for cut := true; ctx.Err() == nil; cut = !cut {
				if cut {
					a.setLinks(l, l.applied)
				} else {
					a.setLinks(l, nil)
				}
				wait(ctx, l.flap)
			}
		})
	}
	return nil
}

func (l *links) end(_ context.Context, a *faultyCluster) error {
	if l.stop != nil {
		l.stop()
		l.flaps.Wait()
	}
	a.setLinks(l, nil)
	return nil
}
