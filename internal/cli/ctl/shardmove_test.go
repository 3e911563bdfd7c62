package ctl

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// viewWith returns a cluster of n1 and n2 with the system shard and one other, which are on
// one node.
func viewWith(shard kv.ShardID, on kv.NodeID) overview.View {
	var view overview.View
	view.Nodes = []verdict.Node{
		{ID: 1, Name: "n1", Storage: &kv.StorageStatus{}},
		{ID: 2, Name: "n2", Storage: &kv.StorageStatus{}},
	}
	for _, id := range []kv.ShardID{kv.SystemShard, shard} {
		status := kv.Status{Shards: []kv.ShardStatus{{ID: id, Leader: on}}}
		view.Shards = append(view.Shards, verdict.Shard{
			Shard: kvjson.NewStatus(status).Shards[0], Replicas: []verdict.Replica{{Node: on}},
		})
	}
	return view
}

// alsoOn gives the shard of viewWith another full copy, and sets how many it should have.
func alsoOn(node kv.NodeID, replicas int) func(*overview.View) {
	return func(v *overview.View) {
		v.Shards[1].Replicas = append(v.Shards[1].Replicas, verdict.Replica{Node: node})
		v.Replicas = replicas
	}
}

// The leader was killed and is back with an empty directory. The others still name it.
func TestMoveWaitsForLeadersList(t *testing.T) {
	nodes := []kv.NodeStatus{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}}
	learner := kv.ShardStatus{ID: 2, Leader: 1, Joining: true}
	learner.Nodes = []kv.NodeID{2}
	view := overview.Merge([]kv.StatusAnswer{
		{Status: kv.Status{Node: 1, Name: "n1", Nodes: nodes}},
		{Status: kv.Status{Node: 2, Name: "n2", Nodes: nodes, Shards: []kv.ShardStatus{learner}}},
	})
	watch := moveWatch{moved: kvjson.ShardMove{ID: 2, To: "n2"}, from: 1, to: 2}
	if watch.waitsFor(&view) == "" {
		t.Error("the move is taken for complete")
	}
}

func TestMoveIsCalledOff(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*overview.View)
		// The errors at once, and after oldMapMax.
		first, later string
	}{
		{"under way", func(*overview.View) {}, "", ""},
		{"silent shard", func(v *overview.View) { v.Shards = v.Shards[:1] }, "", ""},
		{"down", func(v *overview.View) { v.Nodes[1].LostIn = 60 }, "", ""},
		{"leaving", func(v *overview.View) { v.Nodes[1].Leaving = true }, "removed", "removed"},
		{"gone", func(v *overview.View) { v.Nodes = v.Nodes[:1] }, "removed", "removed"},
		{"lost", func(v *overview.View) { v.Nodes[1].Lost = true }, "lost", "lost"},
		{"drained", func(v *overview.View) { v.Nodes[1].Drained = true }, "", "drained"},
		{"merged", func(v *overview.View) { *v = viewWith(1, 1) }, "", "merged"},
		{"moved back", func(v *overview.View) { v.Replicas = 1 }, "", "taken n2 off"},
		{"planned", func(v *overview.View) {
			v.Replicas, v.Shards[1].Nodes = 1, []kv.NodeID{2, 1}
		}, "", ""},
		{"source is leaving", alsoOn(2, 1), "", ""},
		{"source is needed", alsoOn(2, 2), "", "keeps its own"},
	} {
		watch := moveWatch{moved: kvjson.ShardMove{ID: 2, To: "n2"}, from: 1, to: 2}
		view, now := viewWith(2, 1), time.Now()
		test.change(&view)
		for _, want := range []string{test.first, test.later} {
			err := watch.calledOff(&view, now)
			if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %q", test.name, err, want)
			}
			now = now.Add(oldMapMax)
		}
	}
}

// errPlanned makes scriptedMoves succeed with a move that was planned before.
var errPlanned = errors.New("planned")

// scriptedMoves answers requests for a move by their number, from 1.
type scriptedMoves struct {
	*kvfake.Store
	asked  atomic.Int64
	answer func(request int64) error
}

// MoveShard implements kv.NodeAdmin.
func (s *scriptedMoves) MoveShard(context.Context, kv.ShardMove) (kv.ShardChange, error) {
	err := s.answer(s.asked.Add(1))
	if errors.Is(err, errPlanned) {
		return kv.ShardChange{Unchanged: true}, nil
	}
	return kv.ShardChange{}, err
}

// moveAndWait moves shard 2 from n1 to n2, with a timeout of a second, in a cluster that
// always shows view.
func moveAndWait(
	t *testing.T, view overview.View, answer func(int64) error,
) (code int, text string) {
	store := &scriptedMoves{answer: answer, Store: kvfake.New(kvfake.WithNodes(
		kv.NodeStatus{ID: 1, Name: "n1"}, kv.NodeStatus{ID: 2, Name: "n2"}))}
	routes := http.NewServeMux()
	routes.Handle("/", httpapi.New(store, httpapi.Options{Maintainer: store, Nodes: store}))
	routes.HandleFunc("/v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(view)
	})
	server := httptest.NewServer(routes)
	defer server.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	code, out, errs := inProcess(ctx, "shard", "move", "2", "--from", "n1", "--to", "n2",
		"--wait", "--timeout", "1s", "--endpoints", server.Listener.Addr().String())
	return code, out + errs
}

func TestMoveWaits(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	busy := kv.Because(kv.ErrConflict, "n2 gets another copy")
	moved, removed := viewWith(2, 2), viewWith(2, 1)
	removed.Nodes[1].Leaving = true
	// inTurn returns the errors one after the other, and then the last one.
	inTurn := func(errs ...error) func(int64) error {
		return func(n int64) error { return errs[min(int(n), len(errs))-1] }
	}
	for name, test := range map[string]struct {
		view   overview.View
		answer func(int64) error
		code   int
		text   string
	}{
		"not for a removed node": {removed, inTurn(nil), 1, "called off: n2 was removed"},
		"longer than the timeout for its turn": {
			moved, inTurn(busy, busy, busy, busy, busy, busy, busy, nil), 0, "has moved",
		},
		"after a timeout":     {moved, inTurn(busy, kv.ErrTimeout, nil), 0, "has moved"},
		"for another command": {moved, inTurn(busy, errPlanned), 0, "nothing was moved"},
		"for its own request": {moved, inTurn(busy, kv.ErrUncertain, errPlanned), 0, "has moved"},
		"after an unknown outcome": {
			moved, inTurn(busy, kv.ErrUncertain, nil), 0, "has moved",
		},
		"not for ever through timeouts": {
			moved, inTurn(busy, kv.ErrTimeout), 1, "waits to move, but nobody tells",
		},
		"not after a refusal": {moved, inTurn(busy, kv.Invalid("no shard 2")), 1, "no shard 2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, text := moveAndWait(t, test.view, test.answer)
			if code != test.code || !strings.Contains(text, test.text) {
				t.Errorf("exit code %d, and %q", code, text)
			}
		})
	}
}

// A command that is run again has waited for the move of the first one.
func TestMoveThatWasUnderWay(t *testing.T) {
	moved := moveResult{ShardMove: kvjson.ShardMove{ID: 2, From: "n1", To: "n2"}, Unchanged: true}
	moved.wasUnderWay = true
	if got := (&shardMove{wait: true}).lines(moved)[0]; got != "shard 2 has moved from n1 to n2" {
		t.Error(got)
	}
}
