package main

import (
	"context"

	"github.com/miruvor/miruvor/internal/loadgen"
)

// fill creates the objects of further nodes, until there are as many as wanted.
func (a *apiServer) fill(ctx context.Context, p *population, nodes int) error {
	first := len(p.nodes)
	if nodes <= first {
		return nil
	}
	for len(p.nodes) < nodes {
		p.nodes = append(p.nodes, p.newNode(len(p.nodes)))
	}
	plan := loadgen.Plan{Clients: fillers, Total: int64(nodes - first)}
	return plan.Run(ctx, func(ctx context.Context, call loadgen.Call) error {
		return a.create(ctx, p, p.nodes[first+int(call.Number)])
	})
}

func (a *apiServer) create(ctx context.Context, p *population, n *node) error {
	if err := a.write(ctx, &n.lease, p.objects.Lease()); err != nil {
		return err
	}
	if err := a.write(ctx, &n.status, p.objects.Node()); err != nil {
		return err
	}
	for range p.podsPerNode {
		pod := p.newPod()
		if err := a.write(ctx, &pod.stored, p.objects.Pod(pod.deployment)); err != nil {
			return err
		}
		n.pods = append(n.pods, pod)
	}
	return nil
}
