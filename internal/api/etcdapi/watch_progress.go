package etcdapi

import (
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
)

// progressRequestsMax is how many progress requests a stream may have open.
const progressRequestsMax = 100

// progressRequest asks the store for progress. The store responds when all watches of
// the stream have reached the revision that was current at the request.
type progressRequest struct {
	// byClient is false for the periodic notifications.
	byClient bool
	// lastWatch is the newest watch at the time of the request.
	lastWatch kv.WatchID
}

// requestProgress asks the store for progress. It responds in the order of the
// requests.
func (s *watchSender) requestProgress(byClient bool) {
	if len(s.progressRequests) >= progressRequestsMax {
		return
	}
	s.progressRequests = append(s.progressRequests, progressRequest{byClient, s.lastWatch})
	s.stream.Progress()
}

// handleProgress handles the store's response to the oldest progress request.
func (s *watchSender) handleProgress(revision kv.Revision) error {
	if len(s.progressRequests) == 0 {
		return nil
	}
	q := s.progressRequests[0]
	s.progressRequests = s.progressRequests[1:]
	if q.byClient {
		return s.reportToClient(q, revision)
	}
	for _, w := range s.watches {
		if !w.progressDue || w.storeID > q.lastWatch {
			continue
		}
		w.progressDue = false
		if w.from > revision || w.sentRevision > revision {
			continue
		}
		w.sentRevision = revision
		if err := s.sendProgress(w.id, revision); err != nil {
			return err
		}
	}
	return nil
}

// reportToClient responds to a client's progress request, for all watches or not at
// all. If a watch was added after the request, it may not have reached the revision:
// then the store is asked again. There is no response while a watch starts at a later
// revision, or if the stream has no watches.
//
// Some watches may have sent a later revision meanwhile, and the revision of a watch
// must not go back. If these differ, each watch gets its own response.
func (s *watchSender) reportToClient(q progressRequest, revision kv.Revision) error {
	if q.lastWatch < s.lastWatch {
		s.requestProgress(true)
		return nil
	}
	least, most := kv.Revision(math.MaxInt64), revision
	for _, w := range s.watches {
		if w.from > revision {
			return nil
		}
		w.sentRevision = max(w.sentRevision, revision)
		least, most = min(least, w.sentRevision), max(most, w.sentRevision)
	}
	switch {
	case len(s.watches) == 0:
		return nil
	case least == most && !s.client.mixed.Load():
		return s.sendProgress(invalidWatchID, most)
	}
	for _, id := range slices.Sorted(maps.Keys(s.watches)) {
		w := s.watches[id]
		if err := s.sendProgress(w.id, w.sentRevision); err != nil {
			return err
		}
	}
	return nil
}

func (s *watchSender) sendProgress(id int64, revision kv.Revision) error {
	return s.out.put(&pb.WatchResponse{Header: s.api.header(s.commands.ctx, revision), WatchId: id})
}

// tick requests progress for the watches that want notifications and had no event since
// the last tick.
func (s *watchSender) tick() {
	s.timer = nil
	due := false
	for _, w := range s.watches {
		if !w.notify {
			continue
		}
		s.scheduleTick()
		due = due || w.idle
		w.progressDue, w.idle = w.idle, true
	}
	if due {
		s.requestProgress(false)
	}
}

// scheduleTick starts the timer, unless it runs. It adds jitter of up to a tenth, so that clients
// that connected at the same time are not all notified at once.
func (s *watchSender) scheduleTick() {
	if s.timer != nil {
		return
	}
	interval := s.api.progressInterval
	s.timer = time.AfterFunc(interval+rand.N(interval/10+1), func() {
		_ = s.commands.put(command{tick: true}) // fails only if the stream has ended
	})
}
