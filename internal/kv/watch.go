package kv

import (
	"context"
	"fmt"
	"iter"
)

// WatchID names a watch inside its stream. Ids count from 1.
type WatchID int64

// WatchRequest asks for all changes of a range of keys.
type WatchRequest struct {
	Range
	// From is the first revision to deliver. 0 means everything after the watch began.
	// The watch waits for a future revision, and delivers nothing before.
	From Revision
	// PrevKV asks for each event's previous version, unless it is compacted.
	PrevKV bool
	// NoPut and NoDelete leave out events.
	NoPut, NoDelete bool
	// Serializable lets a watch with From read the replicas' events while no leader answers. They
	// are complete and in order, but a compaction may have removed them from other replicas.
	Serializable bool
	// AfterKnown tells that From is above the answer to a KnownRevisionRequest. The watch needs no
	// history then, and may begin without asking a leader.
	AfterKnown bool
}

// Event is one change of one key.
type Event struct {
	// KV is the version written. Of a deletion only Key and ModRevision are
	// set.
	KV KeyValue
	// Prev is the previous version, if it was asked for, existed and is not compacted.
	Prev    *KeyValue
	Deleted bool
	// Omitted, unless 0, is the length of the value that Prev lacks: see WatchResponse.Complete.
	Omitted int32
}

// DropPrev removes the previous version.
func (e *Event) DropPrev() { e.Prev, e.Omitted = nil, 0 }

// ByRevision yields the events of each revision. etcd can change a key twice in one, and then only
// the last change can be read: the other is left out.
func ByRevision(events []Event) iter.Seq[[]Event] {
	return func(yield func([]Event) bool) {
		for rest, n := events, 0; len(rest) > 0; rest = rest[n:] {
			last := map[string]int{}
			for n = 0; n < len(rest) && rest[n].KV.ModRevision == rest[0].KV.ModRevision; n++ {
				last[string(rest[n].KV.Key)] = n
			}
			kept := make([]Event, 0, len(last))
			for i := range n {
				if last[string(rest[i].KV.Key)] == i {
					kept = append(kept, rest[i])
				}
			}
			if !yield(kept) {
				return
			}
		}
	}
}

// WatchResponse is a response of a watch.
type WatchResponse struct {
	// ID identifies the watch. 0 marks a response to Progress, which covers all watches
	// of the stream.
	ID WatchID
	// Revision is a watermark: every event of the watch up to and including
	// it was delivered, with this response at the latest.
	Revision Revision
	// Events are in order: by revision, and within one by the transaction's operations.
	// All events of a revision are in one response. There may be none.
	Events []Event
	// Compacted is not 0 if the watch ended because its revision is compacted. It is
	// then the oldest revision that can still be watched from. No response follows.
	Compacted Revision
	// TooLong is set if in truth the revision before Compacted exceeds the node's memory.
	TooLong bool
	// Complete is set if a revision has too many previous values to hold at once. It returns an
	// event with its Omitted value, which it reads from the store: at the least cost if it is
	// called for Events in their order, and by one goroutine. After an error, as from a compaction,
	// the receiver must not pass on a part of the revision as the whole.
	Complete func(*Event) (*Event, error)
}

// LongRevisionError is the ErrCompacted of a watch that has ended with TooLong.
type LongRevisionError struct{ Revision Revision }

// Error implements error.
func (e LongRevisionError) Error() string {
	return fmt.Sprintf("revision %d changes more keys than the node has memory to pass on",
		int64(e.Revision))
}

// Unwrap returns ErrCompacted.
func (LongRevisionError) Unwrap() error { return ErrCompacted }

// WatchStream carries any number of watches to one receiver. Next is for one
// goroutine at a time; the other methods may be called at any time from any.
type WatchStream interface {
	// Add begins a watch: it delivers everything that is written after Add returned.
	// With From 0 it waits until the current revision is known. It returns ErrInvalid,
	// ErrTooManyRequests if the stream or the node has too many, ErrTimeout if there is
	// no leader, and ErrStopped.
	Add(req WatchRequest) (WatchID, error)
	// Remove ends a watch; nothing of it is delivered after Remove returned. Unknown
	// IDs are ignored.
	Remove(id WatchID)
	// Progress asks for one response with ID 0 and no events, once all
	// watches that the stream has now have delivered everything up to a
	// revision that was current after the call.
	Progress()
	// Next blocks for the next response. A slow receiver loses nothing: events that do
	// not fit into the stream's bounded queue are read again from the history. It
	// returns ctx's error, or ErrStopped once the stream is closed or the node stops.
	// It may return queued responses after ctx has ended. The response must not be
	// modified: other watches share its events.
	Next(ctx context.Context) (WatchResponse, error)
	// Close ends all watches and wakes Next.
	Close()
}
