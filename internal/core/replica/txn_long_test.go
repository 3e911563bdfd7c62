package replica

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// partsTest has a single replica with the keys k000 to k099, which reads ten at a time. The test
// says when it does the next part.
type partsTest struct {
	*cluster
	replica *Replica
	out     Output
}

var manyKeys = kv.PrefixRange([]byte("k"))

func newPartsTest(t *testing.T) *partsTest {
	bounds := DefaultBounds()
	bounds.PartKeysMax = 10
	c := startCluster(t, 1, Config{Bounds: bounds, SelfSequenced: true})
	t.Cleanup(c.close)
	c.node(1).input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	p := &partsTest{cluster: c, replica: c.node(1).replica}
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprintf("k%03d", i))
	}
	p.submit(100, wire.Request{Txn: putAll(keys...)})
	p.finish()
	return p
}

func putAll(keys ...string) *kv.TxnRequest {
	txn := &kv.TxnRequest{}
	for _, key := range keys {
		txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{Key: []byte(key)}})
	}
	return txn
}

// ifUnchanged runs a transaction if no key was put twice.
func ifUnchanged(txn *kv.TxnRequest) *kv.TxnRequest {
	txn.Compares = []kv.Compare{{
		Key: manyKeys.Start, RangeEnd: manyKeys.End,
		Target: kv.CompareVersion, Relation: kv.Equal, Number: 1,
	}}
	return txn
}

func (p *partsTest) submit(id uint64, req wire.Request) {
	p.replica.Submit(p.now, Origin{Node: 9, ID: id}, &req, &p.out)
}

// commit gives out revisions and applies what was proposed, but does no part.
func (p *partsTest) commit() {
	r, n := p.replica, p.node(1)
	for range 5 {
		r.revisions.AssignOwn(p.now, &p.out)
		r.Ready(p.now, &p.out)
		if p.out.Batch != nil {
			p.must(p.out.Batch.Commit())
		}
		r.Committed(p.now, &p.out)
		for _, save := range p.out.Saves {
			p.must(n.log.Append([]raftlog.Record{save.Record}))
			p.must(n.log.Sync())
			r.Saved(p.now, &p.out)
		}
		p.out = Output{Answers: p.out.Answers, Births: p.out.Births}
	}
}

// finish does all parts, and returns how many there were.
func (p *partsTest) finish() (parts int) {
	for p.commit(); p.replica.Work(p.now, &p.out); p.commit() {
		parts++
	}
	return parts
}

// answer returns the answer to a request, nil if there is none yet.
func (p *partsTest) answer(id uint64) *wire.Response {
	for i := range p.out.Answers {
		if resp := &p.out.Answers[i].Response; resp.ID == id {
			return resp
		}
	}
	return nil
}

func TestLongTxnsAreDoneInParts(t *testing.T) {
	read := kv.RangeRequest{Range: manyKeys, KeysOnly: true}
	reads := wire.MultiRead{Reads: []kv.RangeRequest{read}, At: 2}
	for name, req := range map[string]wire.Request{
		"compare":        {Txn: ifUnchanged(&kv.TxnRequest{})},
		"compare, write": {Txn: ifUnchanged(putAll("a"))},
		"read":           {Txn: &kv.TxnRequest{Success: []kv.Op{{Range: &read}}}},
		"delete": {Txn: &kv.TxnRequest{Success: []kv.Op{
			{Delete: &kv.DeleteRequest{Range: manyKeys, PrevKV: true}},
		}}},
		"read of several shards": {MultiRead: &reads},
		"prepare": {Prepare: &wire.Prepare{
			Txn: wire.TxnID{Node: 9, Seq: 1}, Primary: 1,
			Locks: []wire.Lock{{Range: manyKeys}}, MultiRead: reads,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPartsTest(t)
			p.submit(1, req)
			parts, resp := p.finish(), p.answer(1)
			if parts < 9 || resp == nil || resp.Code != wire.CodeOK {
				t.Errorf("%d parts, answer %+v", parts, resp)
			}
		})
	}
}

func TestWritesWaitOnlyForALongTxnOnTheirKeys(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{Txn: ifUnchanged(putAll("a"))})
	p.replica.Work(p.now, &p.out)
	p.submit(2, wire.Request{Txn: putAll("k000")}) // which it has compared already
	p.submit(3, wire.Request{Txn: putAll("other")})
	if p.commit(); p.answer(2) != nil || p.answer(3) == nil {
		t.Fatalf("the put in its range: %+v; the other one: %+v", p.answer(2), p.answer(3))
	}
	p.finish()
	if long, put := p.answer(1).Txn, p.answer(2).Txn; !long.Succeeded ||
		long.Revision > put.Revision {
		t.Errorf("the long one: %+v; the put: %+v", long, put)
	}
}

func TestLongTxnWaitsForWritesInFlight(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{Txn: putAll("k099")})
	p.submit(2, wire.Request{Txn: ifUnchanged(putAll("a"))})
	if p.replica.HasWork() {
		t.Error("it begins while a write to its keys may still be lost")
	}
	if p.finish(); p.answer(2).Txn.Succeeded {
		t.Error("it has missed the write")
	}
}

// lock asks for the lock to write a key, and for the keys in some ranges.
func (p *partsTest) lock(id uint64, key string, reads ...kv.RangeRequest) {
	p.submit(id, wire.Request{Prepare: &wire.Prepare{
		Txn: wire.TxnID{Node: 9, Seq: id}, Primary: 1, Wait: true,
		Locks:     []wire.Lock{{Range: kv.PointRange([]byte(key)), Write: true}},
		MultiRead: wire.MultiRead{Reads: reads},
	}})
}

func TestLocksWaitForALongTxn(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{Txn: ifUnchanged(putAll("a"))})
	p.submit(2, wire.Request{Txn: ifUnchanged(putAll("b"))})
	p.replica.Work(p.now, &p.out)
	p.lock(3, "k000") // which the first one has compared already
	p.lock(4, "other")
	if p.commit(); p.answer(3) != nil || p.answer(4) == nil {
		t.Fatalf("the lock in its range: %+v; the other one: %+v", p.answer(3), p.answer(4))
	}
	if p.finish(); p.answer(1) == nil || p.answer(3) == nil || p.answer(2) != nil {
		t.Fatalf("the second long one does not wait for the lock: %+v", p.out.Answers)
	}
	p.submit(5, wire.Request{Resolve: &wire.Resolve{Txn: wire.TxnID{Node: 9, Seq: 3}}})
	if p.finish(); p.answer(2) == nil {
		t.Error("the second long one still waits")
	}
}

func TestPreparesTakeTurns(t *testing.T) {
	p := newPartsTest(t)
	p.lock(1, "a", kv.RangeRequest{Range: manyKeys})
	p.lock(2, "b", kv.RangeRequest{Range: manyKeys, Limit: 15})
	p.commit()
	for range 2 {
		p.replica.Work(p.now, &p.out)
	}
	if p.answer(1) != nil || p.answer(2) == nil {
		t.Errorf("%+v", p.out.Answers)
	}
}

func TestLongTxnTimesOut(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{Txn: ifUnchanged(putAll("a"))})
	p.submit(3, wire.Request{Txn: putAll("k001")}) // which times out with it
	p.now += wire.Instant(p.cfg.Timing.RequestTimeout)
	p.submit(2, wire.Request{Txn: putAll("k000")})
	p.replica.queue.tick(p.now, &p.out)
	if p.commit(); p.answer(1).Code != wire.CodeTimeout || p.answer(2).Code != wire.CodeOK {
		t.Errorf("the long one: %+v; the put behind it: %+v", p.answer(1), p.answer(2))
	}
	if q := p.replica.queue; q.len() != 0 || q.bytes != 0 {
		t.Errorf("%d transactions of %d bytes are left", q.len(), q.bytes)
	}
}

// deleteUnchanged deletes each of the keys unless it was put twice, as the end of a lease does.
func deleteUnchanged() *kv.TxnRequest {
	txn := &kv.TxnRequest{}
	for i := range 100 {
		key := fmt.Appendf(nil, "k%03d", i)
		txn.Success = append(txn.Success, kv.Op{Txn: &kv.TxnRequest{
			Compares: []kv.Compare{
				{Key: key, Target: kv.CompareVersion, Relation: kv.Equal, Number: 1},
			},
			Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: kv.PointRange(key)}}},
		}})
	}
	return txn
}

func TestKeysOfALeaseAreEvaluatedInParts(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{Txn: putAll("k099")})
	p.submit(2, wire.Request{Txn: deleteUnchanged()})
	if p.replica.HasWork() {
		t.Error("it begins while a write to its keys may still be lost")
	}
	p.commit()
	p.replica.Work(p.now, &p.out)
	p.submit(3, wire.Request{Txn: putAll("k000")})  // which it has compared already
	p.submit(4, wire.Request{Txn: putAll("k000a")}) // between its keys
	p.lock(5, "k001")
	if p.commit(); p.answer(2) != nil || p.answer(3) != nil || p.answer(5) != nil ||
		p.answer(4) == nil {
		t.Fatalf("only the put of another key is to be answered: %+v", p.out.Answers)
	}
	p.finish()
	long, put := p.answer(2).Txn, p.answer(3).Txn
	if long.Revision != p.answer(4).Txn.Revision+1 || put.Revision != long.Revision+1 ||
		put.Results[0].Put.Version != 1 || p.answer(5) == nil {
		t.Errorf("the deletion is at %v; the put behind it: %+v", long.Revision, put)
	}
	p.submit(7, wire.Request{Resolve: &wire.Resolve{Txn: wire.TxnID{Node: 9, Seq: 5}}})
	p.submit(6, wire.Request{Range: &wire.RangeAt{
		RangeRequest: kv.RangeRequest{Range: manyKeys, Revision: long.Revision},
	}})
	p.finish()
	if left := p.answer(6).Range.KVs; len(left) != 2 || string(left[1].Key) != "k099" {
		t.Errorf("left are %+v", left)
	}
}

// newBacklogTest is newPartsTest with parts so large that no request needs two.
func newBacklogTest(t *testing.T) *partsTest {
	p := newPartsTest(t)
	p.replica.cfg.Bounds.PartKeysMax = cost.Slice
	return p
}

// hundredKeys returns a transaction that takes a tenth of a turn.
func hundredKeys(prefix int) *kv.TxnRequest {
	var keys []string
	for i := range 100 {
		keys = append(keys, fmt.Sprint("bulk", prefix, "/", i))
	}
	return putAll(keys...)
}

func TestManyTxnsAreEvaluatedInTurns(t *testing.T) {
	p := newBacklogTest(t)
	p.out.Answers = nil
	for i := range 50 {
		p.submit(uint64(1+i), wire.Request{Txn: hundredKeys(i)})
	}
	p.submit(51, wire.Request{Txn: putAll("small")})
	if p.commit(); len(p.out.Answers) > 11 || p.answer(51) == nil || !p.replica.HasWork() {
		t.Fatalf("%d are answered in the first turn", len(p.out.Answers))
	}
	if turns := p.finish(); turns != 4 || len(p.out.Answers) != 51 {
		t.Errorf("%d are answered after %d more turns", len(p.out.Answers), turns)
	}
}

// So are reads, although their responses are small.
func TestManyReadsTakeTurns(t *testing.T) {
	p := newBacklogTest(t)
	p.out.Answers = nil
	read := &wire.MultiRead{At: p.replica.Applied().Revision}
	for _, op := range hundredKeys(0).Success {
		read.Reads = append(read.Reads, kv.RangeRequest{Range: kv.PointRange(op.Put.Key)})
	}
	for id := range uint64(50) {
		p.submit(1+id, wire.Request{MultiRead: read})
	}
	if p.commit(); len(p.out.Answers) != 10 {
		t.Fatalf("%d are answered in the first turn", len(p.out.Answers))
	}
	if turns := p.finish(); turns != 4 || len(p.out.Answers) != 50 {
		t.Errorf("%d are answered after %d more turns", len(p.out.Answers), turns)
	}
}

// Ranges count with the keys that they read. A single key needs no turn.
func TestCountsTakeTurns(t *testing.T) {
	p := newBacklogTest(t)
	p.replica.cfg.Bounds.PartKeysMax, p.replica.cfg.Bounds.Slice.KeysMax = 1000, 1000
	p.out.Answers = nil
	at := p.replica.Applied().Revision
	read := func(id uint64, keys kv.Range) {
		p.submit(id, wire.Request{Range: &wire.RangeAt{At: at, RangeRequest: kv.RangeRequest{
			Range: keys, Select: &kv.Selection{MinMod: at + 1},
		}}})
	}
	for id := range uint64(50) {
		read(1+id, manyKeys)
	}
	read(51, kv.PointRange([]byte("k000")))
	if p.commit(); len(p.out.Answers) != 11 || p.answer(51) == nil {
		t.Errorf("%d are answered in the first turn", len(p.out.Answers))
	}
}

// A transaction with a long compare waits for the revision of a write before it. That is no work.
func TestPendingTxnEndsNoTurn(t *testing.T) {
	p := newBacklogTest(t)
	p.replica.cfg.Bounds.Slice.KeysMax = 2 * cost.Seek
	p.submit(1, wire.Request{Txn: putAll("a")})
	txn := putAll("b", "c", "d", "e", "f")
	txn.Compares = []kv.Compare{{
		Key: []byte("a"), Target: kv.CompareMod, Relation: kv.Equal, Number: 4,
	}}
	p.submit(2, wire.Request{Txn: txn})
	if len(p.replica.queue.arrived) != 1 {
		t.Fatal("it does not wait")
	}
	if p.replica.HasWork() {
		t.Error("it is evaluated again and again")
	}
}

// Prepares read their keys in turns too.
func TestManyPreparesTakeTurns(t *testing.T) {
	p := newBacklogTest(t)
	p.out.Answers = nil
	for i := range 50 {
		var reads []kv.RangeRequest
		for _, op := range hundredKeys(i).Success {
			reads = append(reads, kv.RangeRequest{Range: kv.PointRange(op.Put.Key)})
		}
		p.lock(uint64(1+i), fmt.Sprint(i), reads...)
	}
	if p.commit(); len(p.out.Answers) != 10 {
		t.Fatalf("%d are answered in the first turn", len(p.out.Answers))
	}
	if turns := p.finish(); turns != 4 || len(p.out.Answers) != 50 {
		t.Errorf("%d are answered after %d more turns", len(p.out.Answers), turns)
	}
}

// Transactions that have waited for a lock take turns too.
func TestBlockedTxnsTakeTurns(t *testing.T) {
	p := newBacklogTest(t)
	p.lock(100, "bulk0/0")
	p.commit()
	for id := range uint64(50) {
		p.submit(1+id, wire.Request{Txn: hundredKeys(0)})
	}
	p.submit(101, wire.Request{Resolve: &wire.Resolve{Txn: wire.TxnID{Node: 9, Seq: 100}}})
	if p.commit(); p.answer(10) == nil || p.answer(21) != nil {
		t.Errorf("%d are answered in the first turn", len(p.out.Answers))
	}
	if p.finish(); p.answer(50) == nil {
		t.Error("the last one is not answered")
	}
}

// Small puts, which need no turn, don't use up that of a transaction that waits for a lock.
func TestEachPassBeginsATurn(t *testing.T) {
	p := newBacklogTest(t)
	p.replica.cfg.Bounds.Slice.KeysMax = 10 * cost.Seek
	p.lock(1, "a")
	p.finish()
	p.submit(2, wire.Request{Txn: putAll("a", "b", "c", "d", "e")})
	p.lock(3, "a")
	for id := range uint64(30) {
		p.submit(10+id, wire.Request{Txn: putAll("other")})
	}
	p.finish()
	p.submit(4, wire.Request{Resolve: &wire.Resolve{Txn: wire.TxnID{Node: 9, Seq: 1}}})
	if p.finish(); p.answer(2) == nil {
		t.Error("the next lock has come before it")
	}
}

// A put that has waited for a lock comes before the next lock, although the turn is over.
func TestBlockedTxnNeedsNoTurn(t *testing.T) {
	p := newBacklogTest(t)
	p.lock(1, "a")
	p.commit()
	p.submit(2, wire.Request{Txn: putAll("a")})
	p.lock(3, "a")
	for i := range 20 {
		p.submit(uint64(10+i), wire.Request{Txn: hundredKeys(i)})
	}
	p.submit(4, wire.Request{Resolve: &wire.Resolve{Txn: wire.TxnID{Node: 9, Seq: 1}}})
	if p.commit(); p.answer(2) == nil || p.answer(3) == nil {
		t.Errorf("the put: %+v; the next lock: %+v", p.answer(2), p.answer(3))
	}
}
