package eventlog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

type memFile struct {
	mu   sync.Mutex
	data []byte
	// hangs, unless nil, blocks writes until it is closed. tears fails the next write halfway.
	hangs chan struct{}
	tears bool
}

func (f *memFile) Read() ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return bytes.Clone(f.data), nil
}

func (f *memFile) Append(data []byte, _ bool) (err error) {
	if f.hangs != nil {
		<-f.hangs
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tears {
		data, err, f.tears = data[:len(data)/2], errors.New("the disk is full"), false
	}
	f.data = append(f.data, data...)
	return err
}

func (f *memFile) Replace(data []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.data = data
	return nil
}

// network has the running nodes 1 to 3.
type network [4]atomic.Pointer[testNode]

type testNode struct {
	*slog.Logger
	net    *network
	id     kv.NodeID
	events *Log
	stop   func()
}

func (net *network) start(t *testing.T, id kv.NodeID, file *memFile) *testNode {
	n := &testNode{net: net, id: id, events: New()}
	n.Logger = slog.New(n.events.Handler(slog.DiscardHandler))
	if err := n.events.Open(n, file); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	n.stop = func() { net[id].Store(nil); cancel() }
	net[id].Store(n)
	go n.events.Run(ctx)
	return n
}

func (n *testNode) Now() (time.Time, bool) { return time.Now(), false }

func (n *testNode) Peers() []kv.NodeID {
	return slices.Delete([]kv.NodeID{1, 2, 3}, int(n.id-1), int(n.id))
}

func (n *testNode) NodeName(id kv.NodeID) string {
	if id == 0 {
		id = n.id
	}
	return id.String()
}

func (n *testNode) TenantName(id kv.ShardID) string { return map[kv.ShardID]string{7: "shop"}[id] }

func (n *testNode) Ask(_ context.Context, id kv.NodeID, query []byte) ([]byte, error) {
	if peer := n.net[id].Load(); peer != nil {
		return peer.events.Answer(query), nil
	}
	return nil, errors.New("it is down")
}

func (n *testNode) list() Report {
	return n.events.List(context.Background(), Query{Limit: LimitMax})
}

func expect(t *testing.T, events []Event, want string) {
	t.Helper()
	var texts []string
	for _, e := range events {
		texts = append(texts, fmt.Sprint(e.Message, e.SeenBy))
	}
	if got := strings.Join(texts, " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestEventsOutliveANodeWithAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var net network
		hung := &memFile{hangs: make(chan struct{})}
		defer close(hung.hangs)
		first, second := net.start(t, 1, hung), net.start(t, 2, &memFile{})
		time.Sleep(time.Minute + time.Second)
		const count = 2*pageMax + 1
		for range count {
			first.Info("moved", event.Move)
			first.Info("no event")
		}
		time.Sleep(2 * sharePause)
		first.stop()
		report := net.start(t, 3, &memFile{}).list()
		if len(report.Events) != count || len(report.Unanswered) != 1 ||
			report.Unanswered[0].Name != "n1" {
			t.Errorf("%d events, without %v", len(report.Events), report.Unanswered)
		}
		// Its replacement counts from 1 again.
		net.start(t, 1, &memFile{}).Info("started", event.Node)
		expect(t, second.list().Events[count:], "started[n1]")
	})
}

func TestUncleanStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &memFile{}
		for _, run := range [][]string{{event.Started, event.Stops}, {event.Started}} {
			n := new(network).start(t, 1, file)
			for _, text := range run {
				n.Info(text, event.Node)
			}
			time.Sleep(2 * syncPause)
			n.stop()
		}
		expect(t, new(network).start(t, 1, file).list().Events,
			"started[n1] stops[n1] started[n1] the stop before was unclean[n1]")
	})
}

func TestOnlyAnOrderlyStopIsNoCrash(t *testing.T) {
	for last, want := range map[string]bool{
		event.Stops: false, event.Stops + " by itself": true, event.Started: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			file := &memFile{}
			n := new(network).start(t, 1, file)
			n.Info(last, event.Node)
			time.Sleep(2 * syncPause)
			n.stop()
			if got := new(network).start(t, 1, file).events.Crashed(); got != want {
				t.Errorf("after %q it has crashed: %v", last, got)
			}
		})
	}
}

func TestEventOfAShardNamesItsTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(network).start(t, 1, &memFile{})
		n.Warn("an alarm is raised", event.Alarm, "shard", kv.ShardID(7))
		if details := n.list().Events[0].Details; details["tenant"] != "shop" {
			t.Errorf("the details are %v", details)
		}
	})
}

func TestDamagedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &memFile{tears: true}
		n := new(network).start(t, 1, file)
		for _, text := range []string{"first", "flipped", "third", "torn"} {
			n.Info(text, event.Node)
			time.Sleep(2 * syncPause)
		}
		data, _ := file.Read()
		data = bytes.Replace(data[:len(data)-5], []byte("flipped"), []byte("flopped"), 1)
		left := &memFile{data: data}
		if err := Append(left, "n1", "recovered", event.Repair); err != nil {
			t.Fatal(err)
		}
		expect(t, new(network).start(t, 1, left).list().Events, "first[n1] third[n1] recovered[n1]")
	})
}

func TestStormsLeaveRareEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &memFile{}
		n := new(network).start(t, 1, file)
		n.Info("rebuilt", event.Repair)
		n.Info("RemoveNode", event.Command, event.UserKey, "root")
		n.Info("Undo", event.Command, event.UserKey, "root")
		for i := range 4 * kindMax {
			n.Info("became leader", event.Election, "shard", i)
			n.Info("Compact", event.Command, event.UserKey, i)
			n.Info("Undo", event.Command, event.UserKey, "script")
			time.Sleep(time.Millisecond)
		}
		time.Sleep(syncPause)
		data, _ := file.Read()
		events := new(network).start(t, 1, &memFile{data: data}).list().Events
		expect(t, events[:3], "rebuilt[n1] RemoveNode[n1] Undo[n1]")
		lines := bytes.Count(data, []byte("\n"))
		if events[2].User != "root" || len(events) > 3*kindMax || lines > 6*kindMax {
			t.Errorf("%d events in %d lines; the third is %v", len(events), lines, events[2])
		}
	})
}

// seen returns a record about n3, by a node that started at second 0.
func seen(by runID, second int64, kind, message string) record {
	return record{
		Run: by, Number: uint64(second), By: kv.NodeID(by).String(), Subject: "subject",
		Uptime: time.Duration(second) * time.Second,
		Content: Content{
			Time: time.Unix(second, 0), Kind: kind, Node: "n3", Message: message,
			Warning: message == "down",
		},
	}
}

func TestOrderAndFold(t *testing.T) {
	node := func(by runID, at int64, text string) record { return seen(by, at, "node", text) }
	move := func(by runID, at int64, text string) record { return seen(by, at, "move", text) }
	off := func(r record, days int) record { r.Time = r.Time.AddDate(0, 0, days); return r }
	corrected := func(r record) record { r.Corrected = true; return r }
	fresh := func(r record) record { r.Uptime = 0; return r }
	for _, c := range []struct {
		name, want string
		arrived    []record
	}{
		{"down twice", "down[n1 n2] back[n1] down[n2]", []record{
			node(1, 1, "down"), node(1, 3, "back"), node(2, 2, "down"), node(2, 4, "down"),
		}},
		{"a lost end", "down[n1] down[n2]", []record{node(1, 1, "down"), node(2, 99, "down")}},
		{"a new witness", "down[n1 n2]", []record{node(1, 1, "down"), fresh(node(2, 99, "down"))}},
		{"it ran between", "down[n1] a[n3] down[n2]", []record{
			node(1, 1, "down"), move(3, 2, "a"), node(2, 3, "down"),
		}},
		{"applied late", "a[n1 n2]", []record{move(1, 1, "a"), move(2, 99, "a")}},
		{"a corrected clock", "a[n1] b[n2] c[n1] d[n2]", []record{
			move(1, 1, "a"), move(1, 3, "c"), off(move(2, 2, "b"), -40), corrected(move(2, 4, "d")),
		}},
		{"jumps on a single node", "a[n1] b[n1] c[n1] d[n2]", []record{
			move(1, 1, "a"), off(move(1, 2, "b"), -40), off(move(1, 3, "c"), 40), move(2, 4, "d"),
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newRecords()
			for _, r := range c.arrived {
				s.add(r)
			}
			order(s.list, time.Unix(100, 0))
			expect(t, fold(s.list), c.want)
		})
	}
}

func TestRestrictHidesShards(t *testing.T) {
	ofShard := seen(1, 2, "finding", "differs")
	ofShard.Details = map[string]string{"shard": "7"}
	expect(t, fold(restrict([]record{seen(1, 1, "finding", "hung"), ofShard})), "hung[n1]")
}

func FuzzDecode(f *testing.F) {
	whole := encode([]record{seen(1, 1, "node", "whole")})
	f.Add(whole[:len(whole)/2])
	f.Fuzz(func(t *testing.T, before []byte) {
		list := slices.Collect(decode(slices.Concat(before, whole)))
		if len(list) == 0 || list[len(list)-1].Message != "whole" {
			t.Errorf("the last line is lost: %v", list)
		}
	})
}
