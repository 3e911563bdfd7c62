package nodetest

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestKillsAmidMerges merges shards and splits them again under load, and kills a
// process during each change.
func TestKillsAmidMerges(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t, "b", "c")
	l := startLoad(c)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range 8 {
		change, what, at := c.client.MergeShard, "a merge", []byte("b")
		if i%2 == 1 {
			change, what = c.client.SplitShard, "a split"
		}
		first := make(chan error, 1)
		go func() {
			_, err := change(t.Context(), at)
			first <- err
		}()
		<-time.After(time.Duration(rng.IntN(80)) * time.Millisecond)
		victim := i % 3
		c.kill(victim)
		c.start(victim)
		err := <-first
		await(t, what, func(ctx context.Context) error {
			if err != nil {
				_, err = change(ctx, at)
			}
			return err
		})
		c.awaitReady(victim)
	}
	l.verify()
	c.check()
}
