package follow

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/timeline"
)

// A follower asks for the times of its source's revisions as it asks for a lineage: it reads a key
// that is not stored. That is timesPrefix, then hurryMark or nothing, and then the revision above
// which it wants the samples. hurryMark makes a tenant save its last samples now.
const (
	timesPrefix = "\x00miruvor/times/"
	hurryMark   = "!"
)

func asksTimes(req *kv.RangeRequest) bool {
	return bytes.HasPrefix(req.Start, []byte(timesPrefix)) &&
		bytes.Equal(req.End, kv.PointRange(req.Start).End)
}

// tellTimes answers with an encoded timeline.Line. The answer has no revision.
func (s *Store) tellTimes(ctx context.Context, key []byte) (kv.RangeResponse, error) {
	number, hurry := bytes.CutPrefix(key[len(timesPrefix):], []byte(hurryMark))
	after, err := strconv.ParseUint(string(number), 10, 62)
	if err != nil {
		return kv.RangeResponse{}, kv.Invalid("the key %q is reserved for followers", key)
	}
	if hurry {
		s.RequestTimes(ctx)
	}
	line, err := timeline.After(ctx, s.Node, kv.Revision(after))
	return kv.RangeResponse{KVs: []kv.KeyValue{{Key: key, Value: line.Encode()}}, Count: 1}, err
}

// sourceTimes is how far a follower has the times of its source. The zero value asks for all.
type sourceTimes struct {
	through kv.Revision
	// untold means that the source tells none: it is an etcd, or the previous release.
	untold bool
}

// mirror adopts the source's times, if some up to a revision are missing.
func (t *sourceTimes) mirror(ctx context.Context, l link, upTo kv.Revision, hurry bool) error {
	if t.untold || t.through >= upTo {
		return nil
	}
	key := []byte(timesPrefix)
	if hurry {
		key = append(key, hurryMark...)
	}
	key = strconv.AppendInt(key, int64(t.through), 10)
	resp, err := l.Range(ctx, kv.RangeRequest{Range: kv.PointRange(key)})
	if err != nil {
		return err
	}
	if t.untold = len(resp.KVs) == 0 || resp.KVs[0].ModRevision != 0; t.untold {
		return nil
	}
	theirs, err := timeline.Decode(resp.KVs[0].Value)
	if err != nil {
		return fmt.Errorf("the source's answer: %w", err)
	}
	if len(theirs) > 0 {
		t.through, err = timeline.Adopt(ctx, l.store.Node, t.through, theirs)
	}
	return err
}

// mirrorTimes is a part of each poll. The first follows a time without contact, so the follower's
// own times are wrong for all that it has caught up with. If the source tells none, they give way
// to one span that includes that time.
func (s *session) mirrorTimes(ctx context.Context) error {
	missedAfter := s.missedAfter
	err := s.times.mirror(ctx, s.link, s.position, missedAfter != 0)
	if err == nil && s.times.untold && missedAfter != 0 && missedAfter < s.position {
		missed := timeline.Sample{Revision: s.position, To: sched.Now(s.Node).UnixMilli()}
		_, err = timeline.Adopt(ctx, s.Node, missedAfter, timeline.Line{missed})
	}
	if err == nil {
		s.missedAfter = 0
	}
	return err
}

// timesWait is how long a promotion waits for the source to save its last samples. One whose clocks
// disagree saves none.
const timesWait = time.Second

// awaitTimes gets the times of all that is replayed, before a promotion ends the polls. Later
// revisions are replayed at once, so the follower's own times are right for them.
func (l link) awaitTimes(ctx context.Context) error {
	s, times := l.store, sourceTimes{}
	upTo, err := s.await(ctx, 0)
	for began := s.cfg.Runtime.Now(); err == nil; s.cfg.Runtime.Sleep(ctx, stepPause) {
		err = times.mirror(ctx, l, upTo, true)
		if times.untold || times.through >= upTo || s.since(began) > timesWait {
			break
		}
	}
	return err
}
