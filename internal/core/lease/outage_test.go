package lease

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestOutagesExtendALeaseOnce(t *testing.T) {
	const second = wire.Instant(time.Second)
	for want, isDown := range map[wire.Instant]func(wire.Instant) bool{
		10:  func(wire.Instant) bool { return false },
		110: func(s wire.Instant) bool { return s <= 100 },
		16:  func(s wire.Instant) bool { return s%8 == 0 },
	} {
		var l Lessor
		l.Lead(1)
		if _, err := l.Grant(0, 1, 10); err != nil {
			t.Fatal(err)
		}
		s := wire.Instant(0)
		for ; s < 1000 && l.State(s*second, 1) == Alive; l.Advance(s*second, 0) {
			if s++; isDown(s) {
				l.NoteOutage(s * second)
			}
		}
		if s != want {
			t.Errorf("it ends after %d s, not %d", s, want)
		}
	}
}
