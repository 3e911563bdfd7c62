package server_test

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// missEndOfPromotion promotes a standby of a, and returns the revision of a write there. It leaves
// the standby stopped, with the directory that it had when it had raised the fence.
func missEndOfPromotion(t *testing.T, a *cluster) (b *cluster, lost kv.Revision) {
	b = newCluster(t, "b")
	var isArmed atomic.Bool
	survivor := make(chan string, 1)
	p := &sourceProxy{intercept: func(method string, _, _ []byte) {
		if method == "Alarm" && len(must(a.Alarms(t.Context()))) > 0 && isArmed.Swap(false) {
			survivor <- b.crashedDir()
		}
	}}
	b.followsThrough(p, a).start().put("kept")
	isArmed.Store(true)
	b.promote(follow.Request{})
	lost = b.put("lost")
	b.stop()
	b.config.Dir = <-survivor
	return b, lost
}

// Neither side may go on by itself: the standby would finish the promotion again, or call it off
// and lift the fence.
func TestRecoveredPromotionWaitsForOperator(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, outage := range map[string]time.Duration{"in time": 0, "overdue": time.Hour} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			b, lost := missEndOfPromotion(t, a)
			a.stop()
			virtual.Wait(outage)
			a.start()
			recoveries["plan"](b)
			b.spawn()
			virtual.Wait(5 * time.Second)
			if rev, err := b.tryPut("next", 0); err == nil {
				t.Fatalf("it goes on at %v, after %v", rev, lost)
			}
			a.awaitFenced()
			b.awaitProblem("may have ended")
			_, err := b.Promote(t.Context(), follow.Request{})
			wantRefusal(t, err, kv.ErrInvalid, "may have ended")
			a.stop()
			b.promote(follow.Request{Force: true})
			if rev := b.put("next"); rev <= lost {
				t.Errorf("it goes on at %v, after %v", rev, lost)
			}
		})
	}
}

func TestRecoveredPromotionIsCalledOff(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoveredPromotionIsCalledOff)
}

func testRecoveredPromotionIsCalledOff(t *testing.T) {
	a := newCluster(t, "a").start()
	b, _ := missEndOfPromotion(t, a)
	recoveries["alone"](b)
	b.start().promote(follow.Request{Cancel: true})
	b.requireEqual(a, kv.FirstRevision)
	b.promote(follow.Request{})
}

// The survivor has recorded where the forced promotion goes on, and missed the rest.
func TestRecoveredForcedPromotionRaisesAgain(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoveredForcedPromotionRaisesAgain)
}

func testRecoveredForcedPromotionRaisesAgain(t *testing.T) {
	a := newCluster(t, "a").start()
	a.put("kept")
	b, survivor := newCluster(t, "b").follows(a).start(), t.TempDir()
	a.stop()
	promoted := make(chan follow.Result)
	go func() { promoted <- b.promote(follow.Request{Force: true}) }()
	b.await("the last revision", func(st *kv.FollowStatus) bool {
		return st.State == kv.Promoting && st.Revision != 0
	})
	must(0, os.CopyFS(survivor, os.DirFS(b.config.Dir)))
	<-promoted
	lost := b.put("lost")
	b.stop()
	b.config.Dir = survivor
	recoveries["alone"](b)
	b.start().awaitState(kv.Primary)
	if rev := b.put("next"); rev <= lost {
		t.Errorf("it goes on at %v, after %v", rev, lost)
	}
	a.start().awaitFenced()
}

func TestRecoveredStandbyHasMissedPromotion(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoveredStandbyHasMissedPromotion)
}

func testRecoveredStandbyHasMissedPromotion(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	survivor := b.copyDir()
	b.promote(follow.Request{})
	lost := b.put("lost")
	b.stop()
	b.config.Dir = survivor
	recoveries["plan"](b)
	b.start().awaitObstacle("fence")
	if _, err := b.Promote(t.Context(), follow.Request{}); err == nil {
		t.Fatal("it is promoted without force")
	}
	a.awaitFenced()
	a.stop()
	b.promote(follow.Request{Force: true})
	if rev := b.put("next"); rev <= lost {
		t.Errorf("it goes on at %v, after %v", rev, lost)
	}
}
