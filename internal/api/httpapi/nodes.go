package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
)

const nodeRoute = "/v1/nodes/"

// nodeRoutes returns the routes for the nodes of the cluster, and its shards.
func (a *clusterAPI) nodeRoutes() []route {
	return []route{
		{"/v1/shards", shownInTenant, []method{
			{"GET", a.sized(a.listShards)}, {"POST", withClientTimeout(a.splitShard)},
		}},
		{shardRoute + "{shard}", ofCluster, []method{{"PATCH", withClientTimeout(a.moveShard)}}},
		{"/v1/shards/merge", ofCluster, []method{{"POST", withClientTimeout(a.mergeShard)}}},
		{"/v1/nodes", shownInTenant, []method{
			{"GET", a.sized(a.listNodes)}, {"POST", withClientTimeout(a.addNode)},
		}},
		{nodeRoute + "{node}", shownInTenant, []method{
			{"GET", withClientTimeout(a.getNode)},
			{"PATCH", withClientTimeout(a.changeNode)},
			{"DELETE", withClientTimeout(a.removeNode)},
		}},
	}
}

// withClientTimeout applies the client's Miruvor-Timeout header, so that the client gets an error
// that says what the request was waiting for.
func withClientTimeout(handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		text := r.Header.Get(kvjson.Timeout)
		if text == "" {
			return handle(w, r)
		}
		timeout, err := time.ParseDuration(text)
		if err != nil || timeout <= 0 {
			return kv.Invalid("%s is %q, it must be a positive time such as 900ms or 2s",
				kvjson.Timeout, text)
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		return handle(w, r.WithContext(ctx))
	}
}

// listNodes handles GET /v1/nodes.
func (a *clusterAPI) listNodes(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	status, err := a.store.Status(r.Context())
	if err != nil {
		return err
	}
	a.recordRevision(w, r, status.Revision)
	return answerLine(w, r, http.StatusOK, kvjson.Nodes{
		Nodes: append([]kv.NodeStatus{}, status.Nodes...),
	})
}

// addNode handles POST /v1/nodes.
func (a *clusterAPI) addNode(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.NodeChange
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	if j.Drained != nil {
		return kv.Invalid("drained is for PATCH: a node has to be there first")
	}
	peer, err := a.peerOf(r.Context(), &j)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	add, learner := a.nodes.AddNode, j.Learner != nil && *j.Learner
	if learner {
		add = a.nodes.AddLearner
	}
	id, err := add(ctx, j.Name, peer)
	if err != nil {
		return err
	}
	w.Header().Set("Location", nodeRoute+strconv.FormatUint(uint64(id), 10))
	return a.answerNode(w, r, http.StatusCreated, kv.NodeStatus{
		ID: id, Name: j.Name, Peer: peer, Joining: true, Learner: learner,
	})
}

// peerOf returns the address of a request, with its port. It refuses a node's client address.
func (a *clusterAPI) peerOf(ctx context.Context, j *kvjson.NodeChange) (string, error) {
	if j.Peer == "" {
		return "", kv.Invalid("peer is missing, the address that other nodes reach it at")
	}
	address, err := notation.ParseAddress(j.Peer, notation.PeerPort)
	if err != nil {
		return "", kv.Invalid("peer is %q: %v", j.Peer, err)
	}
	status, err := a.store.Status(ctx)
	if err != nil {
		return "", err
	}
	return address.String(), status.CheckPeer(address.String())
}

func (a *clusterAPI) answerNode(
	w http.ResponseWriter, r *http.Request, code int, n kv.NodeStatus,
) error {
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, code, n)
}

// getNode handles GET /v1/nodes/{node}.
func (a *clusterAPI) getNode(w http.ResponseWriter, r *http.Request) error {
	if q := parseQuery(r); q.err != nil {
		return q.err
	}
	n, err := a.nodeOf(r)
	if err != nil {
		return err
	}
	return a.answerNode(w, r, http.StatusOK, n)
}

// changeNode handles PATCH /v1/nodes/{node}: it changes the address of a node, promotes
// it, or drains or undrains it.
func (a *clusterAPI) changeNode(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.NodeChange
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	n, err := a.nodeOf(r)
	if err != nil {
		return err
	}
	if j.Name != "" && j.Name != n.Name {
		return kv.Invalid("name is %q, but the node is %q: to rename it, restart it with its "+
			"data directory and the new --name", j.Name, n.Name)
	}
	if j.Peer == "" && j.Drained == nil && j.Learner == nil {
		return kv.Invalid("there is nothing to change: give peer, drained or learner")
	}
	if j.Learner != nil && *j.Learner {
		return kv.Invalid("learner is true, but only a new node can become one")
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	if j.Peer != "" {
		peer, err := a.peerOf(r.Context(), &j)
		if err != nil {
			return err
		}
		if err := a.nodes.MoveNode(ctx, n.ID, peer); err != nil {
			return err
		}
		n = n.Moved(peer)
	}
	if j.Learner != nil {
		if err := a.nodes.PromoteNode(ctx, n.ID); err != nil {
			return err
		}
		n.Learner = false
	}
	unchanged := false
	if j.Drained != nil {
		n.Drained = *j.Drained
		if unchanged, err = a.nodes.DrainNode(ctx, n.ID, n.Drained); err != nil {
			return err
		}
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, kvjson.ChangedNode{
		NodeStatus: n, Unchanged: unchanged && j.Peer == "" && j.Learner == nil,
	})
}

// removeNode handles DELETE /v1/nodes/{node}. It answers once the node has left.
func (a *clusterAPI) removeNode(w http.ResponseWriter, r *http.Request) error {
	if err := requireEmpty(w, r); err != nil {
		return err
	}
	n, err := a.nodeOf(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	if err := a.nodes.RemoveNode(ctx, n.ID); err != nil {
		return err
	}
	n.Leaving = true
	return a.answerNode(w, r, http.StatusAccepted, n)
}

// nodeOf returns the node that the path names, by its name or its ID.
func (a *clusterAPI) nodeOf(r *http.Request) (kv.NodeStatus, error) {
	text, err := url.PathUnescape(strings.TrimPrefix(rawPath(r.URL), nodeRoute))
	if err != nil {
		return kv.NodeStatus{}, kv.Invalid("the node in the path: %v", err)
	}
	return a.lookUpNode(r.Context(), text)
}

// lookUpNode returns the node with a name or an ID, also one that was just added elsewhere.
func (a *clusterAPI) lookUpNode(ctx context.Context, text string) (kv.NodeStatus, error) {
	find := func() (kv.NodeStatus, error) {
		status, err := a.store.Status(ctx)
		if err != nil {
			return kv.NodeStatus{}, err
		}
		return findNode(status.Nodes, text)
	}
	n, err := find()
	if !errors.Is(err, kv.ErrNodeNotFound) || a.refreshMap == nil {
		return n, err
	}
	if err := a.refreshMap(ctx); err != nil {
		return kv.NodeStatus{}, err
	}
	return find()
}

// findNode returns the node with a name or an ID. It refuses a text that is the name of
// one node and the ID of another.
func findNode(nodes []kv.NodeStatus, text string) (kv.NodeStatus, error) {
	named := slices.IndexFunc(nodes, func(n kv.NodeStatus) bool { return n.Name == text })
	numbered := slices.IndexFunc(nodes, func(n kv.NodeStatus) bool {
		return fmt.Sprint(uint64(n.ID)) == text
	})
	switch {
	case text == "" || named < 0 && numbered < 0:
		names := make([]string, len(nodes))
		for i, n := range nodes {
			names[i] = strings.TrimSpace(fmt.Sprintf("%s (%d)", n.Name, uint64(n.ID)))
		}
		return kv.NodeStatus{}, kv.Because(kv.ErrNodeNotFound,
			"there is no node %q; the nodes are %s", text, strings.Join(names, ", "))
	case named >= 0 && numbered >= 0 && named != numbered:
		return kv.NodeStatus{}, kv.Invalid("%q is the name of node %d, and the id of %q",
			text, uint64(nodes[named].ID), nodes[numbered].Name)
	}
	return nodes[max(named, numbered)], nil
}
