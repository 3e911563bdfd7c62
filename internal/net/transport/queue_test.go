package transport

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Long answers neither take the room of other messages nor delay them.
func TestOthersOvertakeLongAnswers(t *testing.T) {
	answer := func(id uint64, bytes int) []wire.Message {
		page := &kv.RangeResponse{KVs: []kv.KeyValue{{Value: make([]byte, bytes)}}}
		return []wire.Message{{Response: &wire.Response{ID: id, Range: page}}}
	}
	q := newQueue(Limits{QueueBytesMax: 2 * longResponseBytes, QueueMessagesMax: 10})
	for id := range uint64(4) {
		if q.put(answer(1+id, longResponseBytes)) != 1 {
			t.Errorf("the long answer %d is dropped, and so would be all behind it", 1+id)
		}
	}
	var order []uint64
	for id := uint64(10); len(q.ready) > 0; id++ {
		if id < 12 && q.put(answer(id, 100)) != 1 {
			t.Errorf("there is no room for the short answer %d", id)
		}
		<-q.ready
		for _, m := range q.take(nil) {
			order = append(order, m.Response.ID)
			if (m.Response.Code == wire.CodeTooManyRequests) != (m.Response.ID == 4) {
				t.Errorf("the answer %d has the code %v", m.Response.ID, m.Response.Code)
			}
		}
	}
	if want := []uint64{4, 10, 1, 11, 2, 3}; !slices.Equal(order, want) || q.longBytes != 0 {
		t.Errorf("they are sent in the order %v, want %v; %d bytes left", order, want, q.longBytes)
	}
}

func appendOf(shard kv.ShardID, index uint64, bytes int) wire.Message {
	return wire.Message{Raft: &wire.Raft{Shard: shard, Msg: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), Index: &index,
		Entries: []*raftpb.Entry{{Data: make([]byte, bytes)}},
	}}}
}

// names returns shard/index for each message.
func names(msgs []wire.Message) (list []string) {
	for _, m := range msgs {
		list = append(list, fmt.Sprintf("%d/%d", uint32(m.Raft.Shard), m.Raft.Msg.GetIndex()))
	}
	return list
}

// A shard's many appends keep their order, and delay neither its heartbeats nor other shards.
func TestOthersOvertakeAppends(t *testing.T) {
	heartbeat := wire.Message{Raft: &wire.Raft{
		Shard: 1, Msg: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum()},
	}}
	q := newQueue(Limits{QueueBytesMax: 10 * quantumBytes, QueueMessagesMax: 20})
	q.put([]wire.Message{
		appendOf(1, 1, 10), appendOf(1, 2, quantumBytes), appendOf(1, 3, quantumBytes),
		appendOf(1, 4, 10), appendOf(2, 1, quantumBytes), heartbeat, appendOf(3, 1, 10),
		appendOf(2, 1, quantumBytes), // a probe again
	})
	var turns [][]string
	for len(q.ready) > 0 {
		<-q.ready
		turns = append(turns, names(q.take(nil)))
	}
	const want = "[[1/1 1/0 3/1 1/2] [2/1] [1/3] [1/4]]"
	if got := fmt.Sprint(turns); got != want || q.appends.bytes != 0 || q.len() != 0 {
		t.Errorf("got %s, want %s; %+v is left", got, want, q.appends)
	}
}

func TestOvertakenAppendsAreBoundedAndReturned(t *testing.T) {
	var msgs []wire.Message
	for index := range uint64(5) {
		msgs = append(msgs, appendOf(1, index, quantumBytes))
	}
	for _, l := range []Limits{
		{QueueBytesMax: 4 * quantumBytes, QueueMessagesMax: 20},
		{QueueBytesMax: 20 * quantumBytes, QueueMessagesMax: 3},
	} {
		q := newQueue(l)
		taken := q.put(msgs)
		if left := names(q.close()); taken != 3 || !slices.Equal(left, names(msgs[:3])) {
			t.Errorf("%+v: it takes %d, and returns %v", l, taken, left)
		}
	}
}

// However much else there is to send, appends get half of the link. Those that make up for a long
// answer go in several turns, with heartbeats between them.
func TestAnswersDoNotStarveAppends(t *testing.T) {
	const long = longResponseBytes / quantumBytes
	for _, c := range []struct {
		answers []int
		want    string
	}{
		{[]int{3, 3}, "[aapppppp p p p p]"},
		{[]int{long, long}, "[pa p p p pa p p p p p]"},
	} {
		q := newQueue(Limits{QueueBytesMax: 100 * quantumBytes, QueueMessagesMax: 100})
		for _, size := range c.answers {
			page := &kv.RangeResponse{KVs: []kv.KeyValue{{Value: make([]byte, size*quantumBytes)}}}
			q.put([]wire.Message{{Response: &wire.Response{Range: page}}})
		}
		for index := range uint64(10) {
			q.put([]wire.Message{appendOf(1, index, quantumBytes)})
		}
		var turns []string
		for q.len() > 0 {
			var turn strings.Builder
			for _, m := range q.take(nil) {
				turn.WriteString(map[bool]string{false: "a", true: "p"}[isAppend(&m)])
			}
			turns = append(turns, turn.String())
		}
		if got := fmt.Sprint(turns); got != c.want {
			t.Errorf("answers and appends in turns: %s, want %s", got, c.want)
		}
	}
}
