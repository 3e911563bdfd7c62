package nodetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestKillsAmidNodeChanges: nodes join and are removed under load, and a process is killed
// during each change: the node itself, the leader of the system shard, or another one.
func TestKillsAmidNodeChanges(t *testing.T) {
	suite.SkipUnlessLong(t)
	c := startCluster(t, "c")
	l := startLoad(c)
	rng := rand.New(rand.NewPCG(1, 2))
	const stays = 2
	for i, leaving := range []int{0, 1, 3} {
		killOne := func(subject, which int) {
			<-time.After(time.Duration(rng.IntN(500)) * time.Millisecond)
			victim := []int{subject, c.leader(kv.SystemShard), stays}[which%3]
			t.Logf("%s is killed", c.processes[victim].name)
			c.kill(victim)
			c.start(victim)
		}
		joined := c.beginJoin()
		killOne(joined, i)
		c.awaitReady(joined)

		name := c.processes[leaving].name
		remove := func() error {
			out, err := c.command("node", "remove", name, "--if-exists")
			if err != nil {
				err = errors.New(out)
			}
			return err
		}
		first := make(chan error, 1)
		go func() { first <- remove() }()
		killOne(leaving, i+1)
		err := <-first
		await(t, name+" to be removed", func(context.Context) error {
			if err != nil {
				err = remove()
			}
			return err
		})
		await(t, name+" to end", func(context.Context) error {
			if c.processes[leaving].Running() {
				return errors.New("it runs" + c.outputs())
			}
			return nil
		})
	}
	l.verify()
	c.check()
}
