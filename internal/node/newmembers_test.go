package node

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A node was down while another one took the place of a member. These two are the majority that is
// left, and the first has never heard of the second.
func TestMajorityWithMemberThatJoinedMeanwhile(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for name, moves := range map[string]bool{"it is dialled": false, "it has --join": true} {
		virtual.Run(t, name, func(t *testing.T) {
			c, _ := newListedCluster(t)
			c.put(0, "a", "1")
			c.stop(2)
			added := c.join("n4")
			c.awaitReady(added)
			if _, err := c.nodes[1].DrainNode(t.Context(), 1, true); err != nil {
				t.Fatal(err)
			}
			c.await("n1 to have no shards", func() error {
				if left := len(c.status(0).Shards); left > 0 {
					return fmt.Errorf("%d copies are left", left)
				}
				return nil
			})
			c.stop(0)
			c.stop(1)
			if moves {
				c.configs[2].Listen = freeAddr(t)
				c.configs[2].Cluster.Join = []string{c.configs[added].Listen}
			}
			c.start(2)
			c.awaitReady(2)
			if c.put(added, "a", "2"); c.get(2, "a") != "2" {
				t.Error("the node that was down does not have the last write")
			}
		})
	}
}
