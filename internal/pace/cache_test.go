package pace

import (
	"testing"
	"time"
)

func TestCacheSize(t *testing.T) {
	const least, most = 8, 1000
	var size CacheSize
	for _, c := range []struct {
		name    string
		seconds int
		use     CacheUse
		want    int64
	}{
		{"few misses", 100, CacheUse{Missed: paysFrom - 1}, least},
		{"many misses", 3, CacheUse{Missed: paysFrom}, 64},
		{"only hits", 100, CacheUse{Saved: paysFrom}, 64},
		{"misses for good", 100, CacheUse{Missed: paysFrom}, most},
		{"a pause", quietSeconds - 1, CacheUse{}, most},
		{"a long list", 1, CacheUse{Saved: quietSeconds * paysFrom}, most},
		{"few hits", 2 * quietSeconds, CacheUse{Saved: paysFrom - 1}, most / 4},
		{"idle", 10 * quietSeconds, CacheUse{}, least},
		{"nothing but misses", 2, CacheUse{Missed: 30 * paysFrom}, least * growthMax * growthMax},
	} {
		var got int64
		for range c.seconds {
			got = size.EndSecond(c.use, least, most)
		}
		if got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestPatientCacheIgnoresBursts(t *testing.T) {
	size, got := CacheSize{Patience: 2}, int64(0)
	for _, missed := range []int64{1, 1, 0, 1, 1, 0, 1, 1, 1} {
		got = size.EndSecond(CacheUse{Missed: missed * paysFrom}, 1, 100)
	}
	if got != 2 {
		t.Errorf("it has grown to %d", got)
	}
}

func TestRoutineRate(t *testing.T) {
	for _, c := range []struct {
		stored, written int64
		want            time.Duration
	}{
		{1 << 20, 0, 16 * time.Second},
		{100 << 30, 0, 24 * time.Hour},
		{1 << 20, 8 * 64 << 10, 8 * time.Second},
		{50 << 20, 1 << 30, 10 * time.Second},
	} {
		round := time.Duration(c.stored/RoutineRate(c.stored, c.written)) * time.Second
		if round != c.want {
			t.Errorf("%+v: a round takes %v", c, round)
		}
	}
}
