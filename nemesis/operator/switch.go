package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
)

// switchOver follows "Switch as planned" in standby.md, and mostly switches back.
func (c *cluster) switchOver() {
	c.addStandby()
	c.deleteMany(pick(c.rng, c.owners))
	if c.has(users) {
		pick(c.rng, []func(){c.claim, c.renewShards})()
	}
	c.swap()
	c.awaitPromotable()
	c.check()
	if c.rng.IntN(2) == 0 {
		c.amidWrites(func() {
			c.killAmidPromotion()
			c.start(c.nodes...)
			c.awaitReady(c.nodes...)
		})
	}
	c.promote()
	if c.rng.IntN(2) == 0 {
		c.disarmFence()
	}
	if c.rng.IntN(3) > 0 {
		c.stop(c.others...)
		c.switchBack(nil)
	}
	c.dropSource()
}

// promote loses no write, and leaves the source fenced for all owners.
func (c *cluster) promote() {
	c.amidWrites(func() { c.says(c.run("promote"), "promoted after revision") })
	c.checkFenced()
}

// checkFenced writes to the old primary. That refuses, or follows already and passes writes on.
func (c *cluster) checkFenced() {
	for _, o := range c.owners {
		c.awaitCall("the fence of "+o.tenant, o.caller(), c.others,
			func(ctx context.Context, client *httpclient.Client) error {
				if err := o.write(ctx, client); !errors.Is(err, kv.ErrFenced) {
					return err
				}
				return nil
			})
	}
	c.check()
}

// killAmidPromotion kills the standby as soon as the source is fenced.
func (c *cluster) killAmidPromotion() {
	var command sync.WaitGroup
	defer command.Wait()
	terminal := c.shell
	terminal.ctx, terminal.cancel = context.WithCancelCause(c.ctx)
	command.Go(func() { _, _ = terminal.try("promote") }) // it ends with the nodes
	c.awaitCall("the fence", root, c.others,
		func(ctx context.Context, client *httpclient.Client) error {
			for { // without a pause: the rest of a promotion takes milliseconds
				alarms, err := client.Alarms(ctx)
				if err != nil || slices.ContainsFunc(alarms, kv.Alarm.IsFence) {
					return err
				}
			}
		})
	c.kill(c.nodes...)
	terminal.cancel(nil)
}

// promotionMax is the deadline of a promotion.
const promotionMax = 30 * time.Second

// abandonPromotion goes on with the primary after the standby has died amid a promotion. The
// standby comes back before the deadline or after it, and must not fence the primary again.
func (c *cluster) abandonPromotion() {
	c.addStandby()
	c.atOther(c.killAmidPromotion)
	c.run("alarm disarm")
	c.write()
	time.Sleep(pick(c.rng, []time.Duration{0, promotionMax}))
	c.start(c.others...)
	c.awaitReady(c.others...)
	c.awaitCall("the end of the promotion", root, c.others,
		func(ctx context.Context, client *httpclient.Client) error {
			status, err := client.Status(ctx)
			if err != nil {
				return err
			}
			// The kill may have come too late to stop it.
			f := status.Follow
			if f == nil || f.CalledOff == "" && f.SourceFence != kv.SourceWritable {
				return fmt.Errorf("the standby has %+v", f)
			}
			return nil
		})
	c.write()
	c.dropOther()
}

// disarmFence does what a cron job for etcd's alarms does.
func (c *cluster) disarmFence() {
	c.atOther(func() { c.run("alarm disarm") })
	c.awaitStatus("takes writes")
	c.run("promote --fence")
	c.checkFenced()
}

// switchBack follows "Bring the old primary back", whose nodes are down. It has to keep the keys
// of lost in files.
func (c *cluster) switchBack(lost ledgers) {
	c.write()
	c.swap()
	c.startFollowing()
	if c.has(shards) {
		c.awaitStatus("Move the data directories of all nodes aside")
	}
	c.awaitKept(lost)
	if c.has(shards) {
		c.wipe(c.nodes...)
		c.foundStandby()
	}
	c.awaitPromotable()
	c.check()
	c.promote()
}

// deleteMany puts more keys than a follower replays at once, and deletes them in one revision.
func (c *cluster) deleteMany(o *owner) {
	const batches, batchKeys = 50, 100
	prefix := o.prefix + "many/"
	c.awaitCall("a large delete of "+o.tenant, o.caller(), c.nodes,
		func(ctx context.Context, client *httpclient.Client) error {
			for batch := range batches {
				var puts []kv.Op
				for i := range batchKeys {
					key := fmt.Appendf(nil, "%s%d/%d", prefix, batch, i)
					puts = append(puts, kv.Op{Put: &kv.PutRequest{Key: key, Value: key}})
				}
				if _, err := client.Txn(ctx, kv.TxnRequest{Success: puts}); err != nil {
					return err
				}
			}
			all := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PrefixRange([]byte(prefix))}}
			_, err := client.Txn(ctx, kv.TxnRequest{Success: []kv.Op{all}})
			return err
		})
}

// switchCarelessly gives the commands to the wrong side, and at the wrong time.
func (c *cluster) switchCarelessly() {
	c.addStandby()
	c.refuses("promote --cancel")
	c.atOther(func() {
		c.refuses("promote --source-gone")
		c.says(c.refuses("promote --force"), "the source runs")
	})
}
