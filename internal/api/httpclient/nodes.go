package httpclient

import (
	"context"
	"net/http"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/overview"
)

const nodesPath = "/v1/nodes"

var _ kv.NodeAdmin = (*Client)(nil)

// Nodes lists the nodes of the cluster.
func (c *Client) Nodes(ctx context.Context) ([]kv.NodeStatus, error) {
	var j kvjson.Nodes
	err := c.exchange(ctx, http.MethodGet, nodesPath, nil, &j)
	return j.Nodes, err
}

// Cluster returns the cluster as all its nodes together see it.
func (c *Client) Cluster(ctx context.Context) (overview.View, error) {
	var view overview.View
	err := c.exchange(ctx, http.MethodGet, "/v1/cluster", nil, &view)
	for i := 0; i < len(view.Shards) && err == nil; i++ {
		view.Shards[i].ShardStatus, err = view.Shards[i].Decode()
	}
	return view, err
}

// Node returns the node with a name, or with an ID in decimal.
func (c *Client) Node(ctx context.Context, name string) (kv.NodeStatus, error) {
	var n kv.NodeStatus
	err := c.exchange(ctx, http.MethodGet, named(nodesPath, name), nil, &n)
	return n, err
}

// AddNode implements kv.NodeAdmin.
func (c *Client) AddNode(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return c.addNode(ctx, kvjson.NodeChange{Name: name, Peer: peer})
}

// AddLearner implements kv.NodeAdmin.
func (c *Client) AddLearner(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return c.addNode(ctx, kvjson.NodeChange{Name: name, Peer: peer, Learner: new(true)})
}

func (c *Client) addNode(ctx context.Context, node kvjson.NodeChange) (kv.NodeID, error) {
	var n kv.NodeStatus
	err := c.exchange(ctx, http.MethodPost, nodesPath, node, &n)
	return n.ID, err
}

// PromoteNode implements kv.NodeAdmin.
func (c *Client) PromoteNode(ctx context.Context, id kv.NodeID) error {
	change := kvjson.NodeChange{Learner: new(false)}
	return c.exchange(ctx, http.MethodPatch, nodePath(id), change, nil)
}

// RemoveNode implements kv.NodeAdmin.
func (c *Client) RemoveNode(ctx context.Context, id kv.NodeID) error {
	return c.exchange(ctx, http.MethodDelete, nodePath(id), nil, nil)
}

// DrainNode implements kv.NodeAdmin.
func (c *Client) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	var j kvjson.ChangedNode
	err = c.exchange(ctx, http.MethodPatch, nodePath(id), kvjson.NodeChange{Drained: &drained}, &j)
	return j.Unchanged, err
}

// MoveNode implements kv.NodeAdmin.
func (c *Client) MoveNode(ctx context.Context, id kv.NodeID, peer string) error {
	return c.exchange(ctx, http.MethodPatch, nodePath(id), kvjson.NodeChange{Peer: peer}, nil)
}

func nodePath(id kv.NodeID) string {
	return named(nodesPath, strconv.FormatUint(uint64(id), 10))
}
