// Package survey asks all nodes of a cluster for their status over HTTP, for the commands that
// need a verdict and can't rely on the connections between the nodes.
package survey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// AskAll asks the endpoints, and then the nodes in their answers.
func AskAll(ctx context.Context, o httpclient.Options) []kv.StatusAnswer {
	answers := ask(ctx, o.Endpoints, o)
	var more []string
	for _, v := range answers {
		for _, node := range v.Status.Nodes {
			answered := slices.ContainsFunc(answers, func(a kv.StatusAnswer) bool {
				return a.Err == nil && a.Status.Node == node.ID
			})
			if node.Client != "" && !answered && !slices.Contains(o.Endpoints, node.Client) &&
				!slices.Contains(more, node.Client) {
				more = append(more, node.Client)
			}
		}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, patience(answers), errHangs)
	defer cancel()
	return WithoutStrangers(append(answers, ask(ctx, more, o)...), len(answers))
}

// WithoutStrangers takes the nodes of other clusters for down. Ours are the clusters of the first
// answers, whose endpoints the user has named; if some of these serve, only those.
func WithoutStrangers(answers []kv.StatusAnswer, named int) []kv.StatusAnswer {
	serves := map[kv.ClusterID]bool{}
	someServe := false
	for i, v := range answers {
		cluster := v.Status.Cluster
		if _, known := serves[cluster]; v.Err == nil && (known || i < named) {
			serves[cluster] = serves[cluster] || v.Status.Ready
			someServe = someServe || v.Status.Ready
		}
	}
	for i, v := range answers {
		if ok, known := serves[v.Status.Cluster]; v.Err == nil && (!known || someServe && !ok) {
			answers[i] = kv.StatusAnswer{Endpoint: v.Endpoint, Err: verdict.ErrOtherCluster}
		}
	}
	return answers
}

// After the first answer, the other nodes have patienceMin, so that one that hangs doesn't delay
// the overview. In a saturated cluster a status takes as long as patienceCalls calls.
const (
	patienceMin, patienceMax = time.Second, 5 * time.Second
	patienceCalls            = 20
)

// patience returns how long to wait for the nodes that have not answered yet.
func patience(answers []kv.StatusAnswer) time.Duration {
	var latency time.Duration
	for i := range answers {
		if calls := answers[i].Status.Calls; calls != nil {
			for _, c := range calls.Shards {
				latency = max(latency, c.Latency)
			}
		}
	}
	return min(max(patienceCalls*latency, patienceMin), patienceMax)
}

// errHangs is the error of a node that was given up because the others had answered.
var errHangs = errors.New("no answer")

// ask asks each endpoint for its own status, all at the same time.
func ask(ctx context.Context, endpoints []string, o httpclient.Options) []kv.StatusAnswer {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	answers := make([]kv.StatusAnswer, len(endpoints))
	var wg sync.WaitGroup
	var first sync.Once
	for i, endpoint := range endpoints {
		wg.Go(func() {
			answers[i] = askOne(ctx, endpoint, o)
			if answers[i].Err == nil {
				wait := patience(answers[i : i+1])
				first.Do(func() { time.AfterFunc(wait, func() { cancel(errHangs) }) })
			} else if errors.Is(context.Cause(ctx), errHangs) {
				answers[i].Err = errHangs
			}
		})
	}
	wg.Wait()
	return answers
}

func askOne(ctx context.Context, endpoint string, options httpclient.Options) kv.StatusAnswer {
	v := kv.StatusAnswer{Endpoint: strings.TrimPrefix(endpoint, "http://")}
	options.Endpoints = []string{endpoint}
	client, err := httpclient.New(options)
	if err != nil {
		v.Err = err
		return v
	}
	defer client.Close()
	v.Status, v.Err = client.Status(ctx)
	return v
}

// Usable refuses answers that can't be merged: none, or from several clusters.
func Usable(answers []kv.StatusAnswer) error {
	var first *kv.StatusAnswer
	for i := range answers {
		v := &answers[i]
		switch {
		case v.Err != nil:
		case first == nil:
			first = v
		case v.Status.Cluster != first.Status.Cluster:
			return fmt.Errorf("%s belongs to cluster %v, %s to cluster %v: ask for one at a time",
				first.Endpoint, first.Status.Cluster, v.Endpoint, v.Status.Cluster)
		}
	}
	if first == nil {
		return failures(answers)
	}
	return nil
}

// failures returns the errors of all answers, without repeating one.
func failures(answers []kv.StatusAnswer) (all error) {
	for i, v := range answers {
		same := func(o kv.StatusAnswer) bool { return o.Err.Error() == v.Err.Error() }
		if !slices.ContainsFunc(answers[:i], same) {
			all = httpclient.JoinFailures(all, v.Err)
		}
	}
	return all
}
