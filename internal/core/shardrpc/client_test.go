package shardrpc

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestStories plays testdata: a client whose shards 1 and 2 are on nodes 1 to 3.
// The story speaks for all nodes.
func TestStories(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &story{calls: map[string]*Call{}, ids: map[string]uint64{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.t, s.d, s.out = t, d, nil
			s.run()
			if len(s.out) == 0 {
				return "ok\n"
			}
			return strings.Join(s.out, "\n") + "\n"
		})
	})
}

// An old map may have the system shard on this node alone, and no list of nodes.
func TestMapIsSoughtOnNodesOfOtherShards(t *testing.T) {
	old := &placement.Map{
		System: placement.Shard{Nodes: []kv.NodeID{1}},
		Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{1, 2}}},
	}
	var asked []kv.NodeID
	c := New(Config{Node: 1, Map: old, Send: func(_ wire.Instant, to kv.NodeID, _ *wire.Request) {
		asked = append(asked, to)
	}})
	c.RefreshMap(0)
	for now := wire.Instant(0); now < wire.Instant(mapLifetime); now += RetryMin {
		c.Tick(now)
	}
	if !slices.Contains(asked, 2) {
		t.Errorf("only %v are asked", asked)
	}
}

// A long election timeout stretches a call's, but a new leader is asked at once.
func TestReadFollowsTheLeader(t *testing.T) {
	leader, asked := kv.NodeID(2), []kv.NodeID(nil)
	c := New(Config{
		Node: 1, Map: &placement.Map{System: placement.Shard{Nodes: []kv.NodeID{1, 2, 3}}},
		Timers: timing.New(timing.Settings{Election: 10 * timing.ElectionDefault}),
		Leader: func(kv.ShardID) kv.NodeID { return leader },
		Send:   func(_ wire.Instant, to kv.NodeID, _ *wire.Request) { asked = append(asked, to) },
	})
	c.Do(0, &Call{Policy: Policy{Timeout: timing.Commit}})
	c.Do(0, &Call{Policy: Policy{Timeout: timing.Commit, Once: true}})
	c.Tick(millis(9000))
	leader = 3
	if c.Tick(millis(9050)); !slices.Equal(asked, []kv.NodeID{2, 2, 3}) {
		t.Errorf("%v are asked", asked)
	}
}

// A call is sent while round trips are long, and is lost. Once they are short, so is its timeout.
func TestTimeoutShrinksWithTheRoundTrip(t *testing.T) {
	timers, tries := timing.New(timing.Settings{}), 0
	c := New(Config{
		Node: 1, Map: &placement.Map{System: placement.Shard{Nodes: []kv.NodeID{2}}},
		Timers: timers, Send: func(wire.Instant, kv.NodeID, *wire.Request) { tries++ },
	})
	greet := func(now, roundTrip wire.Instant) {
		timers.Heard(now, 2, &wire.Greeting{Stamp: now, Echo: now - roundTrip})
		c.Tick(now)
	}
	for now := millis(1000); now <= millis(3000); now += millis(1000) {
		greet(now, millis(900))
	}
	c.Do(millis(3000), &Call{Policy: Policy{Timeout: timing.Commit}})
	if greet(millis(5000), millis(900)); tries != 1 {
		t.Fatalf("%d tries while the round trip is long", tries)
	}
	greet(millis(6000), millis(1))
	if greet(millis(7000), millis(1)); tries != 2 {
		t.Errorf("%d tries a second after it became short", tries)
	}
}

// The system shard has moved to a node that an old map does not have it on. Once that node is
// known to lead, it is the first to be asked for the map.
func TestMapIsSoughtAtMovedLeader(t *testing.T) {
	old := &placement.Map{
		System: placement.Shard{Nodes: []kv.NodeID{1}},
		Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{1}}},
	}
	var asked kv.NodeID
	var id uint64
	c := New(Config{Node: 2, Map: old, Send: func(_ wire.Instant, to kv.NodeID, r *wire.Request) {
		asked, id = to, r.ID
	}})
	c.Do(0, &Call{Shard: kv.SystemShard, Done: func(wire.Instant, *wire.Response) {}})
	c.Receive(0, asked, &wire.Response{ID: id, Code: wire.CodeNotLeader, Leader: 5})
	c.Receive(0, asked, &wire.Response{ID: id})
	if c.RefreshMap(0); asked != 5 {
		t.Errorf("%v is asked for the map", asked)
	}
}

// A node starts while a shard is still on a leaving node, where its map no longer has it.
func TestShardIsSoughtAtLeavingNode(t *testing.T) {
	m := &placement.Map{
		System: placement.Shard{Nodes: []kv.NodeID{2}},
		Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{2}}},
		Nodes:  []placement.Node{{ID: 1, State: placement.NodeLeaving}, {ID: 2}, {ID: 3}},
	}
	c := New(Config{Node: 3, Map: m})
	if c.avoidLeader(1, 2); c.LeaderOf(1) != 1 {
		t.Errorf("after n2 it asks %v", c.LeaderOf(1))
	}
}

// A node starts with a replica of a shard that its map assigns to another node. The shard can't
// move there before it has answered, as during a merge.
func TestShardIsSoughtOnThisNode(t *testing.T) {
	m := &placement.Map{
		System: placement.Shard{Nodes: []kv.NodeID{2}},
		Shards: []placement.Shard{{ID: 1, Nodes: []kv.NodeID{2}}},
	}
	var asked kv.NodeID
	var id uint64
	c := New(Config{Node: 1, Map: m, Send: func(_ wire.Instant, to kv.NodeID, r *wire.Request) {
		if r.Shard == 1 {
			asked, id = to, r.ID
		}
	}})
	c.Do(0, &Call{Shard: 1})
	for now := RetryMax; asked != 1; now += RetryMax {
		if now > millis(1000) {
			t.Fatal("this node is never asked")
		}
		c.Receive(now, asked, &wire.Response{ID: id, Code: wire.CodeNotLeader})
		c.Tick(now + RetryMax)
	}
}

type story struct {
	t      *testing.T
	d      *datadriven.TestData
	client *Client
	now    wire.Instant
	// local is who leads according to the replica on this node.
	local kv.NodeID
	calls map[string]*Call
	// ids are those of each call's first try, of its last but one, and of the last.
	ids map[string]uint64
	// mapID is that of the last request for the shard map.
	mapID uint64
	out   []string
}

func (s *story) tell(format string, args ...any) {
	s.out = append(s.out, fmt.Sprintf("%v ", time.Duration(s.now))+fmt.Sprintf(format, args...))
}

func (s *story) run() {
	words := make([]string, 0, len(s.d.CmdArgs))
	for _, arg := range s.d.CmdArgs {
		words = append(words, arg.String())
	}
	switch s.d.Cmd {
	case "client": // client node=4
		s.client = New(Config{
			Node: kv.NodeID(s.number(words[0])), Send: s.send,
			Map:    s.shardMap(1, "m"),
			Leader: func(kv.ShardID) kv.NodeID { return s.local },
		})
	case "replica": // replica leader=2
		s.local = kv.NodeID(s.number(words[0]))
		s.client.Resume(s.now)
	case "do", "retry": // do NAME shard=1 [once] [any] [queued] [one-try] [timeout=ms] …
		s.do(words[0], words[1:])
	case "cancel":
		s.client.Cancel(s.calls[words[0]])
	case "avoid":
		s.client.Avoid(s.now, s.calls[words[0]])
	case "answer": // answer NAME CODE [leader=2] [late|first]
		s.answer(words[0], words[1], words[2:])
	case "lost":
		s.client.Lost(s.now, s.ids[words[0]])
	case "unreachable": // unreachable node=2
		s.client.Unreachable(s.now, kv.NodeID(s.number(words[0])))
	case "wait": // wait ms=100
		for end := s.now + millis(s.number(words[0])); s.now < end; {
			s.now += millis(10)
			s.client.Tick(s.now)
		}
	case "map": // map version=2 split=c [gone=3] [on=5 [also=2]]: two shards, the second from c on
		split, _ := strings.CutPrefix(words[1], "split=")
		m := s.shardMap(s.number(words[0]), split)
		for _, word := range words[2:] {
			if strings.HasPrefix(word, "on=") { // the first shard's only node
				m.Shards[0].Nodes = []kv.NodeID{kv.NodeID(s.number(word))}
				continue
			}
			if strings.HasPrefix(word, "also=") {
				m.Shards[0].Nodes = append(m.Shards[0].Nodes, kv.NodeID(s.number(word)))
				continue
			}
			m.Nodes[s.number(word)-1].State = placement.NodeGone
		}
		if !s.client.UpdateMap(s.now, m) {
			s.tell("the map is not newer")
		}
	case "answer-map": // answer-map from=2 version=2 split=c
		split, _ := strings.CutPrefix(words[2], "split=")
		data := s.shardMap(s.number(words[1]), split).Encode()
		s.client.Receive(s.now, kv.NodeID(s.number(words[0])), &wire.Response{
			ID:                  s.mapID,
			MaintenanceResponse: wire.MaintenanceResponse{Map: &wire.MapResponse{Data: data}},
		})
	default:
		s.show(words)
	}
}

// show runs the commands that change nothing.
func (s *story) show(words []string) {
	switch s.d.Cmd {
	case "shards": // shards: the ranges of the current map
		for _, sh := range s.client.Map().Shards {
			s.tell("shard %v has %v", sh.ID, sh.Range)
		}
	case "former": // former shard=1: what this node answers before it has a copy
		s.tell("asks others to try n%d", s.client.FormerNode(kv.ShardID(s.number(words[0]))))
	case "leaderless":
		s.tell("%v", s.calls[words[0]].Leaderless())
	case "soon":
		s.tell("wants a tick at %v", time.Duration(s.client.SoonAt()))
	case "pending":
		s.tell("%d pending", s.client.Pending())
	default:
		s.d.Fatalf(s.t, "unknown command %s", s.d.Cmd)
	}
}

var codes = map[string]wire.Code{
	"ok": wire.CodeOK, "not-leader": wire.CodeNotLeader, "retry": wire.CodeRetry,
	"wrong-shard": wire.CodeWrongShard, "compacted": wire.CodeCompacted,
	"timeout": wire.CodeTimeout, "uncertain": wire.CodeUncertain,
}

func codeName(code wire.Code) string {
	for name, c := range codes {
		if c == code {
			return name
		}
	}
	return fmt.Sprint(code)
}

func millis(n int) wire.Instant { return wire.Instant(n) * wire.Instant(time.Millisecond) }

// number reads the value of name=7.
func (s *story) number(word string) int {
	_, value, _ := strings.Cut(word, "=")
	n, err := strconv.Atoi(value)
	if err != nil {
		s.d.Fatalf(s.t, "%s: %v", word, err)
	}
	return n
}

func (s *story) do(name string, words []string) {
	if s.d.Cmd == "retry" {
		s.client.Retry(s.now, s.calls[name])
		return
	}
	call := &Call{Done: func(_ wire.Instant, resp *wire.Response) {
		s.tell("%s is done: %s", name, codeName(resp.Code))
	}}
	for _, word := range words {
		switch key, _, _ := strings.Cut(word, "="); key {
		case "shard":
			call.Shard = kv.ShardID(s.number(word))
		case "once":
			call.Policy.Once = true
		case "any":
			call.Policy.AnyReplica = true
		case "ask-others":
			call.Policy.AskOthers = true
		case "queued":
			call.Policy.Queued = true
		case "one-try":
			call.Policy.OneTry = true
		case "probe":
			call.Policy.Probe = &wire.Request{Oracle: &wire.OracleRequest{}}
		case "timeout":
			call.Policy.Timeout = timing.Timeout(millis(s.number(word)))
		case "timeout-max":
			call.Policy.TimeoutMax = timing.Timeout(millis(s.number(word)))
		case "lifetime":
			call.Policy.Lifetime = timing.Timeout(millis(s.number(word)))
		default:
			s.d.Fatalf(s.t, "unknown word %s", word)
		}
	}
	s.calls[name] = call
	s.client.Do(s.now, call)
}

func (s *story) send(_ wire.Instant, to kv.NodeID, req *wire.Request) {
	if req.Map != nil {
		s.mapID = req.ID
		s.tell("n%d is asked for the map", to)
		return
	}
	for name, call := range s.calls {
		if call.id == req.ID {
			s.ids[name+" late"], s.ids[name] = s.ids[name], req.ID
			verb := "asks"
			if req.Oracle != nil {
				verb = "probes"
			}
			s.tell("%s %s n%d", name, verb, to)
			if call.tries == 1 {
				s.ids[name+" first"] = req.ID
			}
		}
	}
}

func (s *story) answer(name, code string, words []string) {
	resp := &wire.Response{ID: s.ids[name], Code: codes[code]}
	for _, word := range words {
		if word == "late" || word == "first" {
			resp.ID = s.ids[name+" "+word]
		}
		if strings.HasPrefix(word, "leader=") {
			resp.Leader = kv.NodeID(s.number(word))
		}
	}
	if !s.client.Receive(s.now, s.calls[name].to, resp) {
		s.tell("nobody waits for that")
	}
}

// nodes is how many nodes the cluster has.
const nodes = 6

// shardMap has two shards on nodes 1 to 3.
func (s *story) shardMap(version int, split string) *placement.Map {
	m, err := placement.Layout{
		Nodes: []kv.NodeID{1, 2, 3}, Shards: 2, Replicas: 3, SplitAt: [][]byte{[]byte(split)},
	}.Build()
	if err != nil {
		s.t.Fatal(err)
	}
	m.System.Epoch, m.Shards[1].Nodes = uint64(version), m.Shards[0].Nodes
	for id := range kv.NodeID(nodes) {
		m.Nodes = append(m.Nodes, placement.Node{ID: id + 1, Name: (id + 1).String()})
	}
	return &m
}
