package ctl

import (
	"context"
	"fmt"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// scriptedSplits answers requests for a split with one error after the other, and then with the
// last one. It says each time that the split was planned before.
type scriptedSplits struct {
	*kvfake.Store
	asked   atomic.Int64
	answers []error
}

// SplitShard implements kv.NodeAdmin.
func (s *scriptedSplits) SplitShard(context.Context, []byte) (kv.ShardChange, error) {
	err := s.answers[min(int(s.asked.Add(1)), len(s.answers))-1]
	return kv.ShardChange{Shard: 7, Unchanged: true}, err
}

func TestSplitWaits(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	busy := kv.Because(kv.ErrConflict, "shard 1 is being merged; try again later")
	slow := kv.Because(kv.ErrTimeout, "the shard is not split yet")
	absent := kv.Because(kv.ErrNotReady, "n3 does not answer")
	for name, test := range map[string]struct {
		wait    string
		answers []error
		code    int
		text    string
	}{
		"for another command":   {"true", []error{busy, nil}, 0, "at m already, so nothing"},
		"for its first request": {"true", []error{slow, nil}, 0, "shard 7 begins at m\n"},
		"only if asked to":      {"false", []error{slow, nil}, 1, "again with --wait"},
		"longer than the timeout": {
			"true", []error{busy, slow, slow, slow, slow, slow, slow, nil}, 0, "shard 7 begins at",
		},
		"after an unknown outcome": {"true", []error{kv.ErrUncertain, nil}, 0, "shard 7"},
		"for a node that is down":  {"true", []error{absent, nil}, 0, "split: n3 does not"},
		"not without answers":      {"true", []error{kv.ErrUncertain}, 1, "nobody tells"},
		"not after a refusal":      {"true", []error{busy, kv.Invalid("too many")}, 1, "too many"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := &scriptedSplits{Store: kvfake.New(), answers: test.answers}
			server := httptest.NewServer(
				httpapi.New(store, httpapi.Options{Maintainer: store, Nodes: store}))
			defer server.Close()
			code, out, errs := inProcess(t.Context(), "shard", "split", "m", "--wait="+test.wait,
				"--timeout", "1s", "--endpoints", server.Listener.Addr().String())
			if code != test.code || !strings.Contains(out+errs, test.text) {
				t.Errorf("exit code %d: %s%s", code, out, errs)
			}
		})
	}
}

// viewOfBorder returns a cluster with a shard that begins at m, and is to be merged into
// another, 0 for none. Its node n2 is down.
func viewOfBorder(shard, into kv.ShardID) overview.View {
	view := viewWith(1, 1)
	view.Nodes[1] = verdict.Node{
		ID: 2, Name: "n2", State: verdict.StateUnreachable, Condition: verdict.StateDown,
	}
	view.Shards[1].ShardStatus.End = []byte("m")
	second := verdict.Shard{Replicas: []verdict.Replica{{Node: 1}, {Node: 2}}}
	second.ShardStatus = kv.ShardStatus{ID: shard, Start: []byte("m"), Leader: 1}
	second.MergesInto = into
	view.Shards = append(view.Shards, second)
	return view
}

func TestMergeIsWatched(t *testing.T) {
	for name, test := range map[string]struct {
		view overview.View
		// What the watch says at once, and after oldMapMax.
		first, later string
	}{
		"planned":    {viewOfBorder(2, 1), "n2 does not answer", "n2 does not answer"},
		"made":       {viewWith(1, 1), `1 "" <nil>`, `1 "" <nil>`},
		"called off": {viewOfBorder(2, 0), "shard split m", `0 "" the merge is called off`},
		"split anew": {viewOfBorder(3, 0), "shard split m", "called off: shard 3 begins at m"},
	} {
		now := time.Now()
		watch := mergeWatch{key: []byte("m"), shard: 2, plannedAt: now}
		for _, want := range []string{test.first, test.later} {
			id, reason, err := watch.look(&test.view, now)
			if got := fmt.Sprintf("%d %q %v", id, reason, err); !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %s", name, got, want)
			}
			now = now.Add(oldMapMax)
		}
	}
}

// scriptedMerges fails the first request for a merge, and makes the merge at the next. Its
// shard 2 begins at m, and is not to be merged.
type scriptedMerges struct {
	*kvfake.Store
	first error
	// afterwards changes the system shard and shard 2 in the first view after that request.
	afterwards   func(system, second *kv.ShardStatus)
	asked, views atomic.Int64
}

// MergeShard implements kv.NodeAdmin.
func (s *scriptedMerges) MergeShard(context.Context, []byte) (kv.ShardChange, error) {
	if s.asked.Add(1) == 1 {
		return kv.ShardChange{}, s.first
	}
	return kv.ShardChange{Shard: 1}, nil
}

// Statuses implements kv.Maintainer.
func (s *scriptedMerges) Statuses(ctx context.Context) ([]kv.StatusAnswer, error) {
	answers, err := s.Store.Statuses(ctx)
	shards := []kv.ShardStatus{
		{ID: kv.SystemShard, Leader: 1},
		{ID: 1, Leader: 1, End: []byte("m")},
		{ID: 2, Leader: 1, Start: []byte("m")},
	}
	for i := range shards {
		shards[i].Replicas = []kv.ReplicaStatus{{Node: 1}}
	}
	if s.asked.Load() > 0 && s.views.Add(1) == 1 && s.afterwards != nil {
		s.afterwards(&shards[0], &shards[2])
	}
	answers[0].Status.Shards = shards
	return answers, err
}

// A merge that may be called off is not asked for again.
func TestMergeIsNotPlannedAgain(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	var running sync.WaitGroup // most cases wait for oldMapMax
	defer running.Wait()
	for name, test := range map[string]struct {
		first      error
		afterwards func(system, second *kv.ShardStatus)
		asked      int64
		text       string
	}{
		"being called off": {
			kv.ErrTimeout, func(_, s *kv.ShardStatus) { s.Leader, s.MergeCalledOff = 0, true },
			1, "called off: shard 2 begins at m",
		},
		"given up already":   {kv.ErrTimeout, nil, 1, "called off, or the request ended"},
		"an unknown outcome": {kv.ErrUncertain, nil, 1, "called off, or the request ended"},
		"nobody could plan it": {
			kv.ErrTimeout, func(s, _ *kv.ShardStatus) { s.Leader = 0 }, 2, "shard 1 now has",
		},
		"refused for now": {kv.ErrConflict, nil, 2, "shard 1 now has"},
	} {
		running.Go(func() {
			store := &scriptedMerges{
				Store: kvfake.New(), first: test.first, afterwards: test.afterwards,
			}
			server := httptest.NewServer(
				httpapi.New(store, httpapi.Options{Maintainer: store, Nodes: store}))
			defer server.Close()
			code, out, errs := inProcess(t.Context(), "shard", "merge", "m", "--wait",
				"--endpoints", server.Listener.Addr().String())
			if asked := store.asked.Load(); asked != test.asked || (code == 0) != (asked == 2) ||
				!strings.Contains(out+errs, test.text) {
				t.Errorf("%s: %d requests, exit code %d: %s%s", name, asked, code, out, errs)
			}
		})
	}
}

func TestSplitAfterLateCallOff(t *testing.T) {
	text := describeSplit(&borderChange{key: []byte("m"), before: viewOfBorder(2, 1)},
		borderResult{ShardStart: kvjson.ShardStart{ID: 3}})
	if !strings.Contains(text, "shard 2 was merged first") {
		t.Error(text)
	}
}

func TestMergeTexts(t *testing.T) {
	for want, test := range map[string]struct {
		key  string
		into kv.ShardID
	}{
		"shard 1 now has the keys on both sides of m":  {"m", 1}, // it was planned, and not made
		"already, so nothing was merged":               {"m", 0},
		"To merge shard 2, run: miruvor shard merge m": {"2", 0},
	} {
		b := &borderChange{key: []byte(test.key), before: viewOfBorder(2, test.into)}
		text := describeMerge(b, borderResult{kvjson.ShardStart{ID: 1}, true})
		if !strings.Contains(text, want) {
			t.Errorf("%q, want %q", text, want)
		}
	}
}

func TestShardListMarksGaps(t *testing.T) {
	lines := shardLines(term.ShortBounds, overview.Shards{Shards: viewOfBorder(2, 0).Shards[:2]})
	if last := lines[len(lines)-1]; !strings.Contains(last, "has the keys from m to last key") {
		t.Errorf("the list is %q", lines)
	}
}

func TestSystemShardIsMissed(t *testing.T) {
	view := viewOfBorder(2, 0)
	view.Shards[0].Leader = 0
	if got := new(mergeWatch).waitsFor(&view); got != "shard 0, the system shard, has no leader" {
		t.Errorf("the merge waits: %s", got)
	}
	lines := shardLines(term.ShortBounds, overview.Shards{Shards: view.Shards[1:]})
	if last := lines[len(lines)-1]; !strings.Contains(last, "no node that answers has shard 0") {
		t.Errorf("the list is %q", lines)
	}
}

func TestShardListShowsCallOff(t *testing.T) {
	for _, into := range []kv.ShardID{1, 0} { // only a leader tells the other shard
		shards := viewOfBorder(2, into).Shards
		shards[2].MergeCalledOff = true
		lines := shardLines(term.ShortBounds, overview.Shards{Shards: shards})
		if !strings.HasSuffix(lines[len(lines)-1], "; its merge is being called off  -") {
			t.Errorf("the list is %q", lines)
		}
	}
}

func TestMoveNamesNodeThatIsDown(t *testing.T) {
	view := viewOfBorder(2, 0)
	view.Shards[2].Replicas[1].Learner = true
	watch := moveWatch{moved: kvjson.ShardMove{ID: 2, To: "n2"}, from: 1, to: 2}
	if got := watch.waitsFor(&view); got != "n2 has no full copy yet; n2 does not answer" {
		t.Errorf("the move waits: %s", got)
	}
}

// A leader takes a split in the moments before it finds that it has lost its majority.
func TestSplitNamesLostMajority(t *testing.T) {
	b := borderChange{key: []byte("x"), before: viewOfBorder(2, 0)}
	b.before.Nodes = make([]verdict.Node, 3)
	var replicas []verdict.Replica
	for i := range b.before.Nodes {
		n := &b.before.Nodes[i]
		n.ID, n.Name = kv.NodeID(i+1), fmt.Sprint("n", i+1)
		replicas = append(replicas, verdict.Replica{Node: n.ID})
	}
	for i := range b.before.Shards {
		b.before.Shards[i].Replicas = replicas
	}
	for i, want := range []string{
		"n3 does not answer. To wait for it",
		"may still happen: n2, n3 do not answer, so shards 0, 2 have no majority. Start the nodes",
	} {
		b.before.Nodes[2-i].State = verdict.StateUnreachable
		err := b.advise(kv.ErrUncertain)
		if !mayGoOn(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %q, want %q in it", err, want)
		}
	}
}
