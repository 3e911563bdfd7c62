package follow

import (
	"context"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// longKeySource has a key from revision 5 on, and deletes it at 8.
type longKeySource struct {
	Source
	floor   kv.Revision
	lookups int
}

func (s *longKeySource) Head(_ context.Context, at kv.Revision) (_ Head, err error) {
	if at < s.floor {
		err = kv.ErrCompacted
	}
	return Head{}, err
}

func (s *longKeySource) Range(
	_ context.Context, req kv.RangeRequest,
) (resp kv.RangeResponse, _ error) {
	if s.lookups++; req.Revision < 8 {
		resp.KVs = []kv.KeyValue{{ModRevision: 5}}
	}
	return resp, nil
}

func TestOversizedKeyIsNotFetchedAgain(t *testing.T) {
	source, head := new(longKeySource), Head{Cluster: 1, Revision: 10}
	d := &driver{Store: New(nil, Config{Runtime: sched.RealTime{}})}
	s := session{driver: d, link: link{Source: source}}
	long := kv.KeyValue{Key: make([]byte, kv.DefaultLimits.KeyBytesMax+1), ModRevision: 5}
	err := d.noteOversized(checkSizes([]kv.Event{{KV: long}}), head)
	if err == nil || !strings.Contains(err.Error(), "the source has a key of 2097153 bytes") {
		t.Fatal(err)
	}
	for _, step := range []struct {
		floor   kv.Revision
		lookups int
		stops   bool
	}{{1, 0, true}, {5, 0, true}, {7, 1, true}, {7, 1, true}, {9, 2, false}, {9, 2, false}} {
		source.floor = step.floor
		err := s.checkOversized(t.Context(), head)
		if (err != nil) != step.stops || source.lookups != step.lookups {
			t.Errorf("%+v: %d lookups: %v", step, source.lookups, err)
		}
	}
}
