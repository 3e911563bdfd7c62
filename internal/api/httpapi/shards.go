package httpapi

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const shardRoute = "/v1/shards/"

// splitShard handles POST /v1/shards: it splits a shard at a key.
func (a *clusterAPI) splitShard(w http.ResponseWriter, r *http.Request) error {
	return a.changeShard(w, r, a.nodes.SplitShard)
}

// mergeShard handles POST /v1/shards/merge: it merges the shard that begins at a key into
// the one before it.
func (a *clusterAPI) mergeShard(w http.ResponseWriter, r *http.Request) error {
	return a.changeShard(w, r, a.nodes.MergeShard)
}

// borderBodyBytesMax has room for the longest key, with each byte escaped. Automatic splits may
// choose any key.
var borderBodyBytesMax = bodyBytesMax + 6*kv.ShortKeyBytes

// changeShard splits or merges at a key, and answers with the shard that then has the
// key.
func (a *clusterAPI) changeShard(
	w http.ResponseWriter, r *http.Request,
	change func(ctx context.Context, at []byte) (kv.ShardChange, error),
) error {
	var j kvjson.ShardStart
	if err := a.readLongJSON(w, r, &j, borderBodyBytesMax); err != nil {
		return err
	}
	start, err := j.Decode()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	changed, err := change(ctx, start)
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	return answerLine(w, r, http.StatusOK, kvjson.NewChangedBorder(changed, start))
}

// moveShard handles PATCH /v1/shards/{shard}: a replica moves to another node, after the
// response.
func (a *clusterAPI) moveShard(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.ShardMove
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	number := strings.TrimPrefix(rawPath(r.URL), shardRoute)
	id, err := strconv.ParseUint(number, 10, 32)
	if err != nil {
		return kv.Invalid("%q in the path is not the id of a shard", number)
	}
	if j.From == "" || j.To == "" {
		return kv.Invalid("from and to are needed, the nodes that lose a copy and get one")
	}
	from, err := a.lookUpNode(r.Context(), j.From)
	if err != nil {
		return err
	}
	to, err := a.lookUpNode(r.Context(), j.To)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
	defer cancel()
	j.ID = kv.ShardID(id)
	moved, err := a.nodes.MoveShard(ctx, kv.ShardMove{Shard: j.ID, From: from.ID, To: to.ID})
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.lastSeen(r))
	j.Warning = moved.Warning
	return answerLine(w, r, http.StatusAccepted,
		kvjson.MovedShard{ShardMove: j, Unchanged: moved.Unchanged})
}
