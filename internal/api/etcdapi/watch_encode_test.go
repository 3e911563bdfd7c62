package etcdapi

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/kv"
)

// random makes values of all sizes, empty ones and extremes among them.
type random struct{ *rand.Rand }

func (r random) number() int64 {
	switch r.IntN(4) {
	case 0:
		return 0
	case 1:
		return r.Int64N(200)
	}
	return int64(r.Uint64() >> r.IntN(64))
}

func (r random) bytes() []byte {
	b := make([]byte, r.IntN(1<<r.IntN(9)))
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

func (r random) keyValue() kv.KeyValue {
	return kv.KeyValue{
		Key: r.bytes(), Value: r.bytes(),
		CreateRevision: kv.Revision(r.number()), ModRevision: kv.Revision(r.number()),
		Version: r.number(), Lease: kv.LeaseID(r.number()),
	}
}

func (r random) event() kv.Event {
	e := kv.Event{KV: r.keyValue()}
	if r.IntN(3) == 0 {
		e.KV = kv.KeyValue{Key: e.KV.Key, ModRevision: e.KV.ModRevision}
		e.Deleted = true
	}
	if r.IntN(3) == 0 {
		prev := r.keyValue()
		e.Prev = &prev
	}
	return e
}

func (r random) events(most int) []kv.Event {
	list := make([]kv.Event, 1+r.IntN(most))
	for i := range list {
		list[i] = r.event()
	}
	return list
}

func (r random) message() eventsMessage {
	return eventsMessage{
		standing: kv.Standing{
			Cluster: kv.ClusterID(r.number()), Node: kv.NodeID(r.number()),
			Term: uint64(r.number()),
		},
		revision: kv.Revision(r.number()), id: r.number() - 1,
	}
}

// etcdKV and etcdEvent convert to etcd's messages.
func etcdKV(v *kv.KeyValue) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{
		Key: v.Key, Value: v.Value, CreateRevision: int64(v.CreateRevision),
		ModRevision: int64(v.ModRevision), Version: v.Version, Lease: int64(v.Lease),
	}
}

func etcdEvent(e *kv.Event) *mvccpb.Event {
	event := &mvccpb.Event{Kv: etcdKV(&e.KV)}
	if e.Deleted {
		event.Type = mvccpb.Event_DELETE
	}
	if e.Prev != nil {
		event.PrevKv = etcdKV(e.Prev)
	}
	return event
}

func etcdMessage(m *eventsMessage, events []kv.Event) *pb.WatchResponse {
	resp := &pb.WatchResponse{
		Header: &pb.ResponseHeader{
			ClusterId: uint64(m.standing.Cluster), MemberId: uint64(m.standing.Node),
			Revision: int64(m.revision), RaftTerm: m.standing.Term,
		},
		WatchId: m.id,
	}
	for i := range events {
		resp.Events = append(resp.Events, etcdEvent(&events[i]))
	}
	return resp
}

// marshal returns a message as it is sent.
func marshal(t *testing.T, message any) []byte {
	t.Helper()
	data, err := codec{}.Append(nil, message)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Events are encoded exactly as in etcd's messages.
func FuzzEncodedEvents(f *testing.F) {
	for seed := range uint64(50) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		r := random{rand.New(rand.NewPCG(seed, 0))}
		m, events := r.message(), r.events(20)
		empty := m
		encoded := r.IntN(len(events) + 1)
		m.events, m.plain = appendEvents(nil, events[:encoded]), events[encoded:]
		want, err := proto.MarshalOptions{Deterministic: true}.Marshal(etcdMessage(&m, events))
		if err != nil {
			t.Fatal(err)
		}
		if got := marshal(t, &m); !bytes.Equal(got, want) {
			t.Errorf("encoded as\n%x, want\n%x", got, want)
		}
		if m.size() != len(want) {
			t.Errorf("the size is %d, want %d", m.size(), len(want))
		}
		long, got := empty.long(events, nil), []byte{}
		for part := range long.Parts {
			got = append(got, part...)
		}
		if !bytes.Equal(got, want) || long.Size != len(want) {
			t.Errorf("as a long message of %d bytes it is\n%x, want\n%x", long.Size, got, want)
		}
	})
}

// Fragments are smaller than the limit, unless they have a single event, and none has
// room for the first event of the next. Merged they are the whole response; all but the
// last have the mark that more follow.
func FuzzFragments(f *testing.F) {
	for seed := range uint64(50) {
		f.Add(seed, uint16(seed*40))
		f.Add(seed, uint16(0))
	}
	f.Fuzz(func(t *testing.T, seed uint64, bound uint16) {
		r := random{rand.New(rand.NewPCG(seed, 0))}
		m, events := r.message(), r.events(50)
		size := m.size() + eventsSize(events)
		bytesMax, parts := int(bound)+1, 0
		if bound == 0 {
			bytesMax = size + r.IntN(5) - 2
		}
		rest := events
		for part, some := range m.fragments(events, bytesMax) {
			part.events = appendEvents(nil, some)
			if len(rest) == 0 {
				t.Fatal("a part without events")
			}
			resp := &pb.WatchResponse{}
			data := marshal(t, &part)
			if err := proto.Unmarshal(data, resp); err != nil {
				t.Fatal(err)
			}
			if part.size() != len(data) {
				t.Errorf("the size is %d, want %d", part.size(), len(data))
			}
			parts++
			n := len(resp.Events)
			want := etcdMessage(&m, rest[:n])
			rest = rest[n:]
			want.Fragment = len(rest) > 0
			if !proto.Equal(resp, want) {
				t.Fatalf("a part is %v, want %v", resp, want)
			}
			if n > 1 && n < len(events) && len(data)+markBytesMissing(resp) >= bytesMax {
				t.Errorf("a part of %d events has %d bytes, bound %d", n, len(data), bytesMax)
			}
			if len(rest) > 0 && len(data)+eventFieldSize(&rest[0]) < bytesMax {
				t.Errorf("a part of %d bytes has room for %d", len(data), eventFieldSize(&rest[0]))
			}
		}
		if len(rest) > 0 {
			t.Errorf("%d events are in no part", len(rest))
		}
		if whole := size < bytesMax || len(events) == 1; whole != (parts == 1) {
			t.Errorf("%d parts of %d bytes, bound %d", parts, size, bytesMax)
		}
	})
}

// markBytesMissing returns how much smaller the last fragment is without the mark: etcd
// counts the mark for all.
func markBytesMissing(resp *pb.WatchResponse) int {
	if resp.Fragment {
		return 0
	}
	return fragmentMarkBytes
}

// Events that several watches get are encoded once.
func TestSharedEvents(t *testing.T) {
	var shared sharedEvents
	batch := []kv.Event{
		{KV: kv.KeyValue{Key: []byte("a"), ModRevision: 7}},
		{KV: kv.KeyValue{Key: []byte("b"), ModRevision: 7}},
	}
	first := shared.encode(batch)
	if again := shared.encode(batch[:2:2]); again != first {
		t.Error("the same events are encoded twice")
	}
	for name, other := range map[string][]kv.Event{
		"fewer":     batch[:1],
		"later":     batch[1:],
		"a copy":    append([]kv.Event(nil), batch...),
		"with prev": {{KV: batch[0].KV}, {KV: batch[1].KV, Prev: &batch[0].KV}},
	} {
		if got := shared.encode(other); !bytes.Equal(got.bytes, appendEvents(nil, other)) {
			t.Errorf("%s: encoded as others", name)
		}
	}
}

func TestSharedEventsAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared sharedEvents
		for range 2 {
			shared.encode(make([]kv.Event, 1))
			<-time.After(2 * sharedFor)
			if shared.slots[0].Load() != nil {
				t.Error("an idle node keeps events")
			}
		}
	})
}
