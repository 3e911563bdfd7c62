package wire

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

var fieldConstant = regexp.MustCompile(`(?m)^\s+(\w+)\s+= (\d+)<<2 \| kind(\w+)`)

// A released field keeps its number and its kind. After adding one, run this test with -rewrite.
func TestFields(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	var fields []string
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range fieldConstant.FindAllStringSubmatch(string(text), -1) {
			fields = append(fields, fmt.Sprintln(m[1], m[2], strings.ToLower(m[3])))
		}
	}
	slices.Sort(fields)
	datadriven.RunTest(t, "testdata/fields.txt", func(*testing.T, *datadriven.TestData) string {
		return strings.Join(fields, "")
	})
}

// samples are messages whose encodings are in testdata/bytes.txt, to detect a change of
// the format.
var samples = map[string]Message{
	"heartbeat": {Raft: &Raft{
		Shard: 300, Stamp: 5, Closed: 7, ClosedIndex: 6, Allocated: 8,
		Msg: &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(2)), From: new(uint64(1)),
			Term: new(uint64(3)), Commit: new(uint64(0)), Context: []byte("ctx"),
		},
	}},
	"append": {Raft: &Raft{Shard: 1, Msg: &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), To: new(uint64(2)), From: new(uint64(1)),
		Term: new(uint64(3)), LogTerm: new(uint64(3)), Index: new(uint64(9)),
		Entries: []*raftpb.Entry{
			{Term: new(uint64(3)), Index: new(uint64(10)), Data: []byte("data")},
			{Term: new(uint64(3)), Index: new(uint64(11)), Type: raftpb.EntryConfChangeV2.Enum()},
		},
	}}},
	"txn": {Request: &Request{ID: 1 << 57, Shard: 1, Txn: &kv.TxnRequest{
		Compares: []kv.Compare{{Key: []byte("k"), Target: kv.CompareMod, Number: -1}},
		Success:  []kv.Op{{Put: &kv.PutRequest{Key: []byte("k"), Value: []byte{}, PrevKV: true}}},
		Failure: []kv.Op{
			{Range: &kv.RangeRequest{Range: kv.Range{Start: []byte("k")}, Limit: 1}},
			{Delete: &kv.DeleteRequest{Range: kv.Range{Start: []byte("k"), End: []byte{}}}},
		},
	}}},
	"answer": {Response: &Response{ID: 9, Range: &kv.RangeResponse{
		Revision: 4, More: true, KVs: []kv.KeyValue{
			{Key: []byte("k"), Value: []byte("v"), CreateRevision: 2, ModRevision: 3, Version: 2},
		},
	}}},
	"refused": {Response: &Response{ID: 9, Code: CodeNotLeader, Leader: 3}},
	"prepare": {Request: &Request{ID: 9, Shard: 2, Prepare: &Prepare{
		Txn: TxnID{Node: 3, Seq: 4}, Primary: 1, Leases: []kv.LeaseID{7, -1},
		Locks: []Lock{
			{Range: kv.Range{Start: []byte("a"), End: []byte{}}},
			{Range: kv.Range{Start: []byte("b")}, Write: true},
		},
		MultiRead: MultiRead{Reads: []kv.RangeRequest{{Range: kv.Range{Start: []byte("a")}}}},
		Wait:      true,
	}}},
	"prepared": {Response: &Response{ID: 9, Prepared: &Prepared{
		PrepareIndex: 5, Missing: []kv.LeaseID{300},
		MultiRead: MultiReadResponse{Results: []ReadResult{{Code: CodeCompacted, Text: "t"}}},
	}}},
	"decide": {Request: &Request{ID: 9, Shard: 1, Decide: &Decide{
		Txn: TxnID{Node: 3, Seq: 4}, PrepareIndex: 5, Revision: 6, Effect: []byte("e"),
		Others: []Part{{Shard: 2, PrepareIndex: 7, Effect: []byte("f")}, {}},
	}}},
	"resolve": {Request: &Request{ID: 9, Shard: 2, Resolve: &Resolve{
		Txn: TxnID{Node: 3, Seq: 4}, PrepareIndex: 7,
		Commit: true, Revision: 6, Effect: []byte("f"),
	}}},
	"check-txn": {Request: &Request{ID: 9, Shard: 1, CheckTxn: &CheckTxn{
		Txn: TxnID{Node: 3, Seq: 4}, Shard: 2,
	}}},
	"merge": {Request: &Request{ID: 9, Shard: 1, Merge: &Merge{
		Step: MergeTaken, Number: 7, From: 2, Node: 3, Incarnation: 4, Descriptor: []byte("{}"),
	}}},
	"outcome": {Response: &Response{ID: 9, Outcome: &Outcome{
		State: OutcomeCommitted, Revision: 6, Part: &Part{Shard: 2, Effect: []byte("f")},
	}}},
	"poll-events": {Request: &Request{ID: 9, Shard: 1, PollEvents: &PollEvents{
		Poller: 1, After: 2, Want: 3, Keys: kv.Range{Start: []byte("a"), End: []byte("b")},
		PrevKV: true, BytesMax: 4,
	}}},
	"event-batch": {Response: &Response{ID: 9, EventBatch: &EventBatch{
		UpTo:   3,
		Events: []ShardEvent{{Event: kv.Event{Deleted: true, Prev: new(kv.KeyValue)}, Sub: 1}},
	}}},
	"close":  {Request: &Request{ID: 9, Shard: 1, Close: &Close{Revision: 3}}},
	"closed": {Response: &Response{ID: 9, Closed: &Closed{Revision: 3, Index: 4}}},
	"lease": {Request: &Request{ID: 9, Lease: &Lease{
		Op: LeaseAttach, ID: 1, TTL: 2, Shard: 3,
	}}},
	"leases": {Response: &Response{ID: 9, Lease: &LeaseResponse{
		Lease: kv.Lease{
			ID: 1, TTL: -1, Granted: 3, Revision: 4, Keys: [][]byte{nil, {}, []byte("k")},
		},
		IDs: []kv.LeaseID{1, 128}, Shards: []kv.ShardID{0, 1},
	}}},
	"compact": {Request: &Request{ID: 9, Maintenance: Maintenance{Compact: &Compact{Revision: 3}}}},
	"compacted": {Response: &Response{ID: 9, MaintenanceResponse: MaintenanceResponse{
		Compacted: &Compacted{Floor: 3, Current: 4},
	}}},
	"alarm": {Request: &Request{ID: 9, Maintenance: Maintenance{Alarm: &Alarm{
		Op: AlarmClear, Alarm: kv.Alarm{Node: 3, Kind: kv.AlarmNoSpace},
	}}}},
	"alarms": {Response: &Response{ID: 9, MaintenanceResponse: MaintenanceResponse{Alarms: &Alarms{
		Changed: true, Index: 300, Term: 4,
		Raised: []kv.Alarm{{Node: 3, Kind: kv.AlarmNoSpace}, {}},
	}}}},
	"alarmsAllocated": {Response: &Response{ID: 9, MaintenanceResponse: MaintenanceResponse{
		Alarms: &Alarms{Term: 4, Allocated: 700},
	}}},
	"status": {Request: &Request{ID: 9, Maintenance: Maintenance{Status: &StatusRequest{}}}},
	"statusAnswer": {Response: &Response{ID: 9, MaintenanceResponse: MaintenanceResponse{
		Status: &StatusResponse{Data: []byte("{}")},
	}}},
	"greeting": {Greeting: &Greeting{
		Node: Node{ID: 1, Incarnation: 2, Name: "n1", Peer: "p:1", Client: "c:2"},
		Role: RoleFounder, Reply: true, Known: 7,
	}},
}

func TestBytes(t *testing.T) {
	datadriven.RunTest(t, "testdata/bytes.txt", func(t *testing.T, d *datadriven.TestData) string {
		m, ok := samples[d.Cmd]
		if !ok {
			d.Fatalf(t, "no sample is called %s", d.Cmd)
		}
		mustRoundTrip(t, &m)
		return fmt.Sprintln(hex.EncodeToString(AppendMessage(nil, &m)))
	})
}
