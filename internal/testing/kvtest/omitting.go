package kvtest

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Omitting is a store whose watches omit all previous values, as a node does in a long revision.
type Omitting struct {
	kv.Store
	// Lost is a key whose value can't be read.
	Lost string
	// Longer makes each value seem longer by so many bytes.
	Longer int32
}

// Watch implements kv.Store.
func (o Omitting) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := o.Store.Watch(ctx)
	return omittingStream{stream, o}, err
}

type omittingStream struct {
	kv.WatchStream
	of Omitting
}

// Next implements kv.WatchStream.
func (s omittingStream) Next(ctx context.Context) (kv.WatchResponse, error) {
	resp, err := s.WatchStream.Next(ctx)
	whole := map[*kv.KeyValue]kv.Event{}
	resp.Events = slices.Clone(resp.Events)
	for i, e := range resp.Events {
		if e.Prev != nil && len(e.Prev.Value) > 0 {
			prev := *e.Prev
			prev.Value, whole[&prev] = nil, e
			resp.Events[i].Prev = &prev
			resp.Events[i].Omitted = int32(len(e.Prev.Value)) + s.of.Longer
		}
	}
	resp.Complete = func(e *kv.Event) (*kv.Event, error) {
		if string(e.KV.Key) == s.of.Lost {
			return nil, kv.ErrCompacted
		}
		return new(whole[e.Prev]), nil
	}
	return resp, err
}
