package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestCachesFollowTheLoad(t *testing.T) { virtual.Test(t, testCachesFollowTheLoad) }

func testCachesFollowTheLoad(t *testing.T) {
	const keys = 30 // which have half as much again as recentBytesLeast
	c := newTestCluster(t, 1, 1, DurabilityOS)
	c.awaitReady(0)
	for i := range keys {
		c.put(0, fmt.Sprint(i), strings.Repeat("v", 200<<10))
	}
	for _, phase := range []struct {
		name               string
		seconds, perSecond int
		leastMiB, mostMiB  int64
	}{
		{"few misses", 5, keys, 4, 4},
		{"many, until the keys fit", 12, 6 * keys, 8, 32},
		{"idle", 100, 0, 4, 4},
	} {
		for range phase.seconds {
			for i := range phase.perSecond {
				c.get(0, fmt.Sprint(i%keys))
			}
			virtual.Wait(time.Second)
		}
		limits := &c.nodes[0].cacheLimits
		recent, blocks := limits.recent.Load()>>20, limits.blocks.Load()
		if recent < phase.leastMiB || recent > phase.mostMiB || blocks != cacheBytesMin {
			t.Errorf("%s: %d MiB for versions, and %d bytes for blocks", phase.name, recent, blocks)
		}
	}
}
