package timeline

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// leader is a node and its only tenant.
type leader struct {
	*cluster
	unused
	request func(kv.ShardID)
}

type unused struct{ kv.Tenant }

func (l *leader) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, false }

func (l *leader) AppendRecord(context.Context, kv.RecordName, uint64, []byte) (uint64, error) {
	return 0, errors.ErrUnsupported
}

func (l *leader) Tenant(context.Context, kv.ShardID) (kv.Tenant, error) { return l, nil }

func (l *leader) OnTimesRequest(f func(kv.ShardID)) { l.request = f }
func (l *leader) RequestTimes(context.Context)      { l.request(kv.FirstTenant) }

func (l *leader) EachLedTenant(_ context.Context, visit func(kv.ShardID, kv.Revision, time.Time)) {
	l.locked(func() { visit(kv.FirstTenant, l.revision, time.Now()) })
}

// A node that is killed every few seconds still saves times, by which its tenants are compacted.
func TestNewLeaderSavesSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{cluster: &cluster{revision: 7}}
		defer RecordTenants(l, slog.New(slog.DiscardHandler))()
		time.Sleep(2 * time.Second)
		saved, _, err := readRecord(t.Context(), l, kv.RecordRecentTimes)
		if err != nil || saved.Last().Revision != 7 {
			t.Errorf("it has saved %v, %v", saved, err)
		}
	})
}

// A busy tenant saves rarely and an idle one never, yet a reader gets every sample.
func TestRecordTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &leader{cluster: &cluster{revision: 1}}
		defer RecordTenants(l, slog.New(slog.DiscardHandler))()
		for range 100 {
			time.Sleep(350 * time.Millisecond)
			l.locked(func() { l.revision++ })
		}
		line, err := Read(t.Context(), l, 101)
		for rev := kv.Revision(2); rev <= 101; rev++ {
			if from, to := line.When(rev); err != nil || to.Sub(from) != interval {
				t.Fatalf("%v is from %v to %v, %v", rev, from, to, err)
			}
		}
		time.Sleep(time.Minute)
		if saved, _ := l.Record(t.Context(), kv.RecordRecentTimes, 0); saved.Version != 5 {
			t.Errorf("%d saves, want 4 in 35 s and one for the reader", saved.Version)
		}
	})
}
