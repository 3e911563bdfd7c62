package nodelog

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAMessageThatNeverEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		log := slog.New(l.Handler(l)).With("node", "n1")
		const pause, flood = 100 * time.Millisecond, time.Hour
		for i := range int(flood / pause) {
			log.Error("flush failed", "try", i)
			if i%6000 == 0 {
				log.Info("another message", "minutes", i/600)
			}
			time.Sleep(pause)
		}
		time.Sleep(refillInterval)
		synctest.Wait()
		lines := strings.SplitAfter(r.read(), "\n")
		others := 0
		for _, line := range lines {
			if strings.Contains(line, "another message") {
				others++
			}
		}
		if others != 6 {
			t.Errorf("%d of 6 other lines are there", others)
		}
		if most := burstMax + int(flood/refillInterval) + others + 2; len(lines) > most {
			t.Errorf("%d lines, more than %d", len(lines), most)
		}
		// The last that happened is always told.
		last := lines[len(lines)-2]
		want := "level=ERROR msg=\"flush failed\" node=n1 try=35999 left_out_before="
		if !strings.HasPrefix(last, want) {
			t.Errorf("the last line is %q", last)
		}
		if suppressed := dropped(t, l)["repeated"]; int(suppressed)+len(lines)-1-others != 36000 {
			t.Errorf("%v were left out, and %d written", suppressed, len(lines)-1-others)
		}
		// Once it is over, there is room for a burst again.
		time.Sleep(burstMax * refillInterval)
		for range burstMax {
			log.Error("flush failed")
		}
		l.Close()
		if got := strings.Count(r.read(), "\n"); got != burstMax {
			t.Errorf("%d lines after a pause", got)
		}
	})
}

func TestTheEndTellsWhatWasHeldBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		log := slog.New(l.Handler(l))
		for i := range burstMax + 7 {
			log.Warn("peer lost", "i", i)
		}
		l.Close()
		want := fmt.Sprintf("i=%d left_out_before=6\n", burstMax+6)
		if got := r.read(); !strings.HasSuffix(got, want) {
			t.Errorf("it ends in %q", got[len(got)-99:])
		}
	})
}

func TestMessagesThatAreNotConstant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		log := slog.New(l.Handler(l))
		for i := range 10 * messagesMax {
			log.Warn(fmt.Sprint("message ", i))
		}
		if got := len(l.limit.messages); got > messagesMax+1 {
			t.Errorf("%d are remembered", got)
		}
		l.Close()
		if got := strings.Count(r.read(), "\n"); got != messagesMax+burstMax+1 {
			t.Errorf("%d lines", got)
		}
	})
}

func TestDetailsAreNotLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReader()
		l := New(r, plain)
		l.limit.pass(message{slog.LevelDebug, "x"}, func(int) {})
		handler := l.Handler(l)
		for range 3 * burstMax {
			record := slog.NewRecord(time.Now(), slog.LevelDebug, "x", 0)
			if err := handler.Handle(t.Context(), record); err != nil {
				t.Fatal(err)
			}
		}
		l.Close()
		if got := strings.Count(r.read(), "\n"); got != 3*burstMax {
			t.Errorf("%d lines", got)
		}
	})
}
