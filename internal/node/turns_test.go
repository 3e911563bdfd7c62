package node

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTurnIsFollowedByARest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for took, rest := range map[time.Duration]time.Duration{
			time.Millisecond: time.Millisecond, time.Minute: turnRestMax,
		} {
			all, began := newTurns(), time.Now()
			time.AfterFunc(took, all.take())
			all.take()
			if waited := time.Since(began); waited != took+rest {
				t.Errorf("after a turn of %v, the next one has waited for %v", took, waited)
			}
		}
	})
}
