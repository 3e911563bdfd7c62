package timeline

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// cluster has records and a revision, which one of its nodes assigns.
type cluster struct {
	kv.RecordStore
	mu       sync.Mutex
	records  [5]kv.Record
	revision kv.Revision
	leader   int
	// isDown makes writes fail.
	isDown bool
}

func (c *cluster) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *cluster) Record(_ context.Context, name kv.RecordName, _ uint64) (r kv.Record, _ error) {
	c.locked(func() { r = c.records[name] })
	return r, nil
}

func (c *cluster) ReplaceRecord(
	_ context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isDown || c.records[name].Version != version {
		return 0, kv.ErrConflict
	}
	c.records[name] = kv.Record{Version: version + 1, Data: data}
	return version + 1, nil
}

func (c *cluster) Range(context.Context, kv.RangeRequest) (r kv.RangeResponse, _ error) {
	c.locked(func() { r.Revision = c.revision })
	return r, nil
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{revision: 1}
	for node := range 2 {
		t.Cleanup(Record(c, func(context.Context) (last kv.Revision, _ time.Time) {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.leader == node {
				last = c.revision
			}
			return last, time.Now()
		}, slog.New(slog.DiscardHandler)))
	}
	return c
}

// Leaders change and saves fail. Each revision stays within its span, and idling writes nothing.
func TestRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, written := newCluster(t), map[kv.Revision]time.Time{}
		time.Sleep(time.Second)
		for i := range 2000 {
			c.locked(func() {
				c.revision, c.leader, c.isDown = c.revision+1, i/300%2, (i+5)%200 < 10 && i < 1900
				written[c.revision] = time.Now()
			})
			time.Sleep(170 * time.Millisecond)
		}
		line, err := Read(t.Context(), c, 2001)
		precise := 0
		for rev, at := range written {
			from, to := line.When(rev)
			m, _ := line.At(at)
			if at.Before(from) || at.After(to) || m.Revision > rev || m.RevisionMax < rev {
				t.Fatalf("%v of %v is from %v to %v, %+v: %v", rev, at, from, to, m, err)
			}
			if to.Sub(from) <= interval {
				precise++
			}
		}
		if precise < 1950 {
			t.Errorf("only %d times are precise", precise)
		}
		before, _ := c.Record(t.Context(), kv.RecordRecentTimes, 0)
		c.locked(func() { c.leader = 1 - c.leader })
		time.Sleep(time.Minute)
		if now, _ := c.Record(t.Context(), kv.RecordRecentTimes, 0); now.Version != before.Version {
			t.Error("an idle cluster writes")
		}
		c.locked(func() { c.revision = 7 })
		time.Sleep(time.Second)
		if line, _ := Read(t.Context(), c, 7); line.Last().Revision != 7 {
			t.Errorf("a cluster that started over ends with %v", line.Last())
		}
	})
}

func TestAt(t *testing.T) {
	// The clock was far ahead at revision 6.
	line := Line{}.Add(Sample{1, 0, 1000}, Sample{5, 2000, 2250}, Sample{6, 3000, 99_000},
		Sample{9, 99_000, 4000}).ordered(5000)
	for ms, want := range map[int64]Moment{
		1500: {Revision: 1, RevisionMax: 1},
		2099: {Revision: 1, RevisionMax: 5, PrecisionSeconds: 0.1},
		2250: {Revision: 5, RevisionMax: 5},
		3499: {Revision: 5, RevisionMax: 9, PrecisionSeconds: 0.5},
		5000: {Revision: 9, RevisionMax: 9},
	} {
		want.At = timeOf(ms)
		if got, err := line.At(want.At); got != want || err != nil {
			t.Errorf("at %d: %#v, %v", ms, got, err)
		}
	}
	if _, err := line.At(timeOf(999)); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("before the first sample: %v", err)
	}
}

// After days of constant writes, the line has the size and precision that the manual states.
func TestThin(t *testing.T) {
	suite.SkipIfQuick(t)
	var line Line
	for i := int64(1); i <= 4*86_400*4; i++ {
		line = line.Add(Sample{kv.Revision(1000 * i), 250 * i, 250 * (i + 1)})
		if i%recentMax == 0 {
			line = line.thin(olderMax)
		}
	}
	if size := len(line.Encode()); len(line) > olderMax || size > 110<<10 {
		t.Errorf("%d samples take %d bytes", len(line), size)
	}
	for _, s := range line {
		if age := line.Last().To - s.To; s.To-s.From > max(250, age/500) {
			t.Fatalf("%v is too long for an age of %d", s, age)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(Line{{1, 0, 1000}, {5, 2000, 2250}}.Encode())
	f.Add([]byte{1, 0x80})
	f.Fuzz(func(t *testing.T, data []byte) {
		line, _ := Decode(data)
		again, err := Decode(line.Encode())
		if err != nil || !slices.Equal(line, again) {
			t.Errorf("%v became %v: %v", line, again, err)
		}
	})
}
