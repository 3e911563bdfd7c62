package sched

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestChoresShareTheirBeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const period = 100 * time.Millisecond
		first := <-Beat(2 * period)
		<-time.After(period / 3)
		second, third, slow := <-Beat(period), Beat(period), Beat(2*period)
		if at := <-third; second.Sub(first) != period || at.Sub(second) != period || at != <-slow {
			t.Errorf("the beats are at %v, %v and %v", first, second, at)
		}
	})
}
