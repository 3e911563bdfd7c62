package transport

import (
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// Long answers neither take the room of other messages nor delay them.
func TestOthersOvertakeLongAnswers(t *testing.T) {
	answer := func(id uint64, bytes int) []wire.Message {
		page := &kv.RangeResponse{KVs: []kv.KeyValue{{Value: make([]byte, bytes)}}}
		return []wire.Message{{Response: &wire.Response{ID: id, Range: page}}}
	}
	q := newQueue(Limits{QueueBytesMax: 2 * longAnswerBytes, QueueMessagesMax: 10})
	for id := range uint64(4) {
		if q.put(answer(1+id, longAnswerBytes)) != 1 {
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
