package ctl

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/api/survey"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

func nodesSeen(clients ...string) []kv.NodeStatus {
	var nodes []kv.NodeStatus
	for i, client := range clients {
		id := kv.NodeID(i + 1)
		nodes = append(nodes, kv.NodeStatus{
			ID: id, Name: id.String(), Peer: "p" + id.String(), Client: client,
		})
	}
	return nodes
}

// views returns the answers of a cluster of three: n1 leads shard 0, n2 leads shard 1,
// which n1 believes that it still leads; n3 does not answer.
func views() []kv.StatusAnswer {
	return []kv.StatusAnswer{
		{Endpoint: "a:1", Status: kv.Status{
			Cluster: 7, Node: 1, Name: "n1", Version: "v1", Revision: 90, Ready: true,
			Storage: kv.StorageStatus{
				Bytes: 2 << 20, FreeBytes: 3 << 29, ReserveBytes: 256 << 20,
			},
			Nodes: nodesSeen("a:1", "", "c:1"),
			Shards: []kv.ShardStatus{
				{
					ID: 0, Leader: 1, Term: 3, Commit: 10, Applied: 10,
					Replicas: []kv.ReplicaStatus{
						{ID: 1, Node: 1, Match: 10},
						{ID: 2, Node: 2, Match: 10},
						{ID: 3, Node: 3, Match: 4, Lag: 6, Learner: true},
					},
				},
				{
					ID: 1, End: []byte("m"), Leader: 1, Term: 4, Commit: 50, Revision: 80,
					Replicas: []kv.ReplicaStatus{{ID: 1, Node: 1}},
				},
				{ID: 2, Start: []byte("m"), Term: 2, Commit: 20, Applied: 18, Revision: 70},
			},
		}},
		{Endpoint: "b:1", Status: kv.Status{
			Cluster: 7, Node: 2, Name: "n2", Version: "v2", Revision: 95,
			Waiting: "leaders of shard 2", Nodes: nodesSeen("a:1", "b:1", "c:1"),
			Shards: []kv.ShardStatus{
				{ID: 0, Leader: 1, Term: 3, Commit: 9, Applied: 9},
				{
					ID: 1, End: []byte("m"), Leader: 2, Term: 5, Commit: 55, Revision: 95,
					Replicas: []kv.ReplicaStatus{
						{ID: 2, Node: 2}, {ID: 1, Node: 1, Match: 50, Lag: 5},
					},
				},
				{ID: 2, Start: []byte("m"), Term: 2, Commit: 22, Applied: 22, Revision: 72},
			},
		}},
		{Endpoint: "c:1", Err: errors.New("connection refused")},
	}
}

func TestViewsMakeOnePicture(t *testing.T) {
	merged := merge(views())
	var out strings.Builder
	if err := merged.print(&out, false); err != nil {
		t.Fatal(err)
	}
	const want = `! shard 2 can't be read or written: there is no leader
    Start the nodes that are down. If most of a shard's nodes are lost for good,
    restore a backup, or see miruvor recover --help.
! n2 waits for leaders of shard 2
! n3 is down: connection refused at c:1
    Start it. If it runs, look at its log, and at the network between the nodes.
    If its disk is lost, start it with an empty data directory and --join.
    Perhaps miruvor events says why it has stopped.
! if one more node fails, shard 0 can't be read or written
    Stop no node before all copies answer.

cluster 0000000000000007, revision 95, version v1 and v2
survives 0 node failures

NODE  STATE    LEADS  BEHIND  STORED   FREE     CLIENTS
n1    ready    1      9       2.0 MiB  1.5 GiB  a:1
n2    waiting  1      0       0 B      -        b:1
n3    down     0      6       -        -        c:1

SHARD  FROM       TO        LEADER  COPIES
0      (system)   -         n1      n1, n2, n3 (silent)
1      first key  m         n2      n2, n1 (-5)
2      m          last key  -       n1 (-4), n2
(-N): the copy is N entries of the log behind
`
	if got := out.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// Amid a split, a node lists the shorter shard before the new one.
func TestStatusWaitsForTheNewShardOfASplit(t *testing.T) {
	shards := []kv.ShardStatus{
		{ID: 0, Leader: 1},
		{ID: 1, End: []byte("m"), Leader: 1},
		{ID: 2, Start: []byte("m"), Leader: 1},
	}
	for count, want := range map[int]bool{0: false, 2: true, 3: false} {
		st := kv.Status{Node: 1, Ready: true, Shards: shards[:count]}
		if got := isElecting([]kv.StatusAnswer{{Status: st}}); got != want {
			t.Errorf("with %d shards: %v", count, got)
		}
	}
}

func TestTheOrderOfAnswersDoesNotMatter(t *testing.T) {
	forward, backward := views(), views()
	backward[0], backward[2] = backward[2], backward[0]
	var a, b strings.Builder
	first, second := merge(forward), merge(backward)
	if err := errors.Join(term.PrintJSON(&a, first), term.PrintJSON(&b, second)); err != nil {
		t.Fatal(err)
	}
	// Without a leader, the order of the replicas depends on the order of the answers.
	one := strings.Split(a.String(), `"id":2,"leader":0`)[0]
	if !strings.HasPrefix(b.String(), one) {
		t.Errorf("one order gives\n%s\nthe other\n%s", a.String(), b.String())
	}
}

func TestViewsThatMakeNoPicture(t *testing.T) {
	refused := errors.New("refused")
	err := survey.Usable([]kv.StatusAnswer{{Err: refused}, {Err: errors.New("other")}})
	if !errors.Is(err, refused) {
		t.Errorf("without an answer the error is %v, want the first one's", err)
	}
	err = survey.Usable([]kv.StatusAnswer{
		{Endpoint: "a:1", Status: kv.Status{Cluster: 1}},
		{Err: refused},
		{Endpoint: "b:1", Status: kv.Status{Cluster: 2}},
	})
	want := "a:1 belongs to cluster 0000000000000001, b:1 to cluster 0000000000000002: " +
		"ask for one at a time"
	if err == nil || err.Error() != want {
		t.Errorf("of two clusters: %v, want %s", err, want)
	}
	if err := survey.Usable(views()); err != nil {
		t.Errorf("of three nodes one of which is away: %v", err)
	}
}

// manyShards returns the answers of a cluster of three nodes with 1,024 shards, of
// which two have no leader.
func manyShards() []kv.StatusAnswer {
	shards := []kv.ShardStatus{{ID: 0, Leader: 1}}
	for i := range 1024 {
		s := kv.ShardStatus{ID: kv.ShardID(i + 1), Leader: 1, Start: []byte{byte(i >> 8), byte(i)}}
		if i == 0 {
			s.Start = nil
		}
		if i < 1023 {
			s.End = []byte{byte((i + 1) >> 8), byte(i + 1)}
		}
		shards = append(shards, s)
	}
	shards[7].Leader, shards[700].Leader = 0, 0
	return []kv.StatusAnswer{{Endpoint: "a:1", Status: kv.Status{
		Cluster: 7, Node: 1, Name: "n1", Ready: true, Nodes: nodesSeen("a:1"), Shards: shards,
	}}}
}

func TestOfManyShardsOnlyTroublesAreListed(t *testing.T) {
	merged := merge(manyShards())
	var short, long strings.Builder
	if err := errors.Join(merged.print(&short, false), merged.print(&long, true)); err != nil {
		t.Fatal(err)
	}
	if merged.Serves || !strings.HasPrefix(short.String(),
		"! shards 7, 700 can't be read or written: there is no leader\n") {
		t.Errorf("it serves: %v; it begins\n%.200s", merged.Serves, short.String())
	}
	if got := strings.Count(short.String(), "\n"); got > 20 {
		t.Errorf("%d lines about 1025 shards", got)
	}
	if !strings.Contains(short.String(), "\n1,023 of 1,025 shards are well; --all lists them\n") {
		t.Errorf("no summary in\n%s", short.String())
	}
	if got := strings.Count(long.String(), "\n"); got < 1025 {
		t.Errorf("%d lines with --all", got)
	}
}

// A shard that waits for its turn to make a copy has no learner yet.
func TestShardWithTooFewCopiesIsNotWell(t *testing.T) {
	answers := manyShards()
	st := &answers[0].Status
	st.Replicas, st.Nodes = 3, nodesSeen("a:1", "b:1", "c:1")
	st.Shards[9].Replicas = []kv.ReplicaStatus{{ID: 1, Node: 1}, {ID: 2, Node: 2}}
	var text strings.Builder
	merged := merge(answers)
	if err := merged.print(&text, false); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(text.String(), "\n1,022 of 1,025 shards are well") {
		t.Errorf("it prints\n%s", text.String())
	}
}

// TestStatusFitsATerminal has long names, many nodes and all problems at once.
func TestStatusFitsATerminal(t *testing.T) {
	list := views()
	list[0].Status.Alarms = []kv.Alarm{{Node: 2, Kind: kv.AlarmNoSpace}}
	list[1].Status.Storage = kv.StorageStatus{
		Bytes: 123 << 30, FreeBytes: 200 << 20, ReserveBytes: 256 << 20,
	}
	list[1].Status.Findings = []kv.Finding{
		{Kind: "disk_slow", Node: 2, Cause: "the disk of n2 is slow"},
	}
	list[0].Status.Storage.NoRoomFor = []kv.ShardID{1, 77} // there is no shard 77 any more
	list[0].Status.Shards[0].Replicas[1].Lag = 1_234_567
	merged := merge(list)
	var out strings.Builder
	if err := merged.print(&out, false); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(out.String(), "\n") {
		if len(line) > 80 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	for _, want := range []string{
		"n2 had no space left", "the disk of n2 is nearly full", "the disk of n2 is slow",
		"the disk of n1 has no room for a copy of shard 1:",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("nothing of %q in\n%s", want, out.String())
		}
	}
}

// TestANodeThatWaitsForAnotherCluster does not keep the others from being shown.
func TestANodeThatWaitsForAnotherCluster(t *testing.T) {
	answers := append(views()[:2], kv.StatusAnswer{Endpoint: "c:1", Status: kv.Status{
		Cluster: 8, Node: 3, Name: "n3", Waiting: "n1, n2 to start",
	}})
	answers = survey.WithoutStrangers(answers, len(answers))
	if err := survey.Usable(answers); err != nil {
		t.Fatal(err)
	}
	merged := merge(answers)
	const want = "n3 is down: a node of another cluster answers at c:1"
	if !slices.Contains(merged.Troubles, want) {
		t.Errorf("got %q, want %q in it", merged.Troubles, want)
	}
	var out strings.Builder
	if err := merged.print(&out, false); err != nil || strings.Contains(out.String(), "empty") {
		t.Errorf("n3 may have the only data, after a recovery: %v\n%s", err, &out)
	}
	if answers[0].Err != nil || answers[1].Err != nil {
		t.Errorf("nodes of this cluster are set aside: %+v", answers)
	}
}

func TestAnotherClusterServesAtALastKnownAddress(t *testing.T) {
	stranger := kv.StatusAnswer{Endpoint: "c:1", Status: kv.Status{Cluster: 8, Ready: true}}
	found := survey.WithoutStrangers(append(views()[:2], stranger), 1)
	if found[1].Err != nil || !errors.Is(found[2].Err, verdict.ErrOtherCluster) {
		t.Errorf("%+v", found)
	}
}
