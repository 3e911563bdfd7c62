package main

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// loss is a cluster that has lost its majority. All nodes are down.
type loss struct {
	survivors, lost []*node
	// doubted is what the owners have if the last writes are gone.
	doubted ledgers
}

// loseAllBut kills all nodes amid writes. Mostly the first survivor is down before, and misses some
// writes and a change of the map.
func (c *cluster) loseAllBut(survivors []*node, changeMap func()) loss {
	checked := c.ledgers()
	if c.rng.IntN(3) > 0 {
		c.kill(survivors[0])
		changeMap()
	}
	c.write()
	lost := without(c.nodes, survivors...)
	c.amidWrites(func() {
		c.wipe(lost...)
		c.kill(survivors...)
	})
	return loss{survivors, lost, c.since(checked)}
}

// chooseMinority returns a minority of the nodes that has the system shard. If it can, it chooses
// one that lacks another shard.
func (c *cluster) chooseMinority() []*node {
	all := c.shards()
	minority := len(c.nodes) / 2
	chosen, nodes := c.nodes[:minority], slices.Clone(c.nodes)
	for range 100 {
		c.rng.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
		lacking := shardsNotOn(nodes[:minority], all)
		if slices.Contains(lacking, kv.SystemShard) {
			continue
		}
		if chosen = slices.Clone(nodes[:minority]); len(lacking) > 0 {
			break
		}
	}
	return chosen
}

func (c *cluster) shards() (all []verdict.Shard) {
	c.awaitCall("the shards", root, c.nodes,
		func(ctx context.Context, client *httpclient.Client) (err error) {
			all, err = client.Shards(ctx)
			return err
		})
	return all
}

func shardsNotOn(nodes []*node, all []verdict.Shard) (ids []kv.ShardID) {
	votesThere := func(r verdict.Replica) bool {
		return !r.Learner &&
			slices.ContainsFunc(nodes, func(n *node) bool { return n.name == r.NodeName })
	}
	for _, s := range all {
		if !slices.ContainsFunc(s.Replicas, votesThere) {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

func (c *cluster) changeQuotas() {
	c.write() // so that all shards have a leader
	for _, o := range c.someTenants() {
		c.run("tenant set %s --quota %sMiB", o.tenant, c.newName("1"))
	}
}

// renewShards gives some tenants a new shard with the same keys.
func (c *cluster) renewShards() {
	c.write()
	for _, o := range c.someTenants() {
		c.run("tenant rewind %s --to %d", o.tenant, o.revision)
	}
}

// refill starts the lost nodes with empty directories. The map has to take changes again.
func (c *cluster) refill(l loss) {
	c.join(l.survivors[0], l.lost...)
	c.awaitWell()
	c.check()
	c.renewShards()
}

// recoverByPlan follows "Recover from the survivors" in recover.md. It restores lost tenants.
func (c *cluster) recoverByPlan() {
	if len(c.saved.ledgers) < len(c.owners) {
		c.backUp()
		c.check()
	}
	l := c.loseAllBut(c.chooseMinority(), c.renewShards)
	var reports []string
	for _, n := range l.survivors {
		c.run("recover report %s > %[1]s.report", n.name)
		reports = append(reports, n.name+".report")
	}
	plan := readPlan(c.run("recover plan %s --lost %s > recovery.plan",
		strings.Join(reports, " "), nameList(l.lost)))
	for _, n := range l.survivors {
		c.run("recover apply %s recovery.plan --accept-data-loss", n.name)
	}
	c.start(l.survivors...)
	c.awaitReady(l.survivors...)
	for _, o := range c.owners {
		o.ledger = plan.keeps(o, l.doubted[o])
		if o.tenant != defaultTenant && plan.dataOf(o.tenant, "") == dataLost {
			c.checkLost(o, l.survivors)
			c.run("tenant restore %s %s", o.tenant, c.saved.file)
			o.ledger = slices.Clone(c.saved.ledgers[o])
		}
	}
	c.refill(l)
}

// printedPlan has the rows that miruvor recover plan prints.
type printedPlan []planRow

type planRow struct{ from, to, data string }

func (r planRow) holds(tenant, key string) bool {
	if r.from == "(tenant)" {
		return r.to == tenant
	}
	return tenant == defaultTenant &&
		(r.from == "first key" || r.from <= key) && (r.to == "last key" || key < r.to)
}

// What a row says of a shard that is not complete.
const (
	dataBehind = "may lack the last writes"
	dataLost   = "LOST"
)

var planRowPattern = regexp.MustCompile(
	`(?m)^[1-9]\d*  +(.+?)  +(.+?)  .*(` + dataBehind + `|` + dataLost + `)`)

func readPlan(text string) (p printedPlan) {
	for _, m := range planRowPattern.FindAllStringSubmatch(text, -1) {
		p = append(p, planRow{m[1], m[2], m[3]})
	}
	return p
}

// dataOf returns what the plan says of a key's shard, or "" if it names no loss.
func (p printedPlan) dataOf(tenant, key string) string {
	for _, r := range p {
		if r.holds(tenant, key) {
			return r.data
		}
	}
	return ""
}

// keeps returns an owner's ledger without what the plan says is lost. doubted has the same writes.
func (p printedPlan) keeps(o *owner, doubted ledger) (kept ledger) {
	for i, w := range o.ledger {
		switch p.dataOf(o.tenant, w.key) {
		case dataLost:
		case dataBehind:
			kept = append(kept, doubted[i])
		default:
			kept = append(kept, w)
		}
	}
	return kept
}

// recoverAlone follows "Make a new cluster from one node" in recover.md.
func (c *cluster) recoverAlone() {
	l := c.loseAllBut(c.chooseMinority(), c.renewShards)
	c.recoverEach(l, "")
}

// recoverShards follows "Recover some shards" in recover.md. Two nodes of the system shard are
// lost, so every shard has a replica left.
func (c *cluster) recoverShards() {
	all := c.shards()
	others := slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool {
		return !slices.Contains(shardsNotOn([]*node{n}, all), kv.SystemShard)
	})
	last := pick(c.rng, without(c.nodes, others...))
	l := c.loseAllBut(append([]*node{last}, others...), c.changeQuotas)
	c.recoverEach(l, "--lost "+nameList(l.lost))
}

func (c *cluster) recoverEach(l loss, flags string) {
	c.says(c.refuses("recover %s %s", l.survivors[0].name, flags), "only the lost nodes have")
	c.returnTo(l.doubted)
	for _, n := range l.survivors {
		c.run("recover %s %s --accept-data-loss", n.name, flags)
	}
	c.start(l.survivors...)
	c.awaitReady(l.survivors...)
	c.refill(l)
}

// planCarelessly applies a report, and then the plan of a drill after the node has run again.
func (c *cluster) planCarelessly() {
	c.whileStopped(func(n *node) {
		c.run("recover report %s > drill.report", n.name)
		c.refuses("recover plan drill.report --lost %s", nameList(c.nodes))
		c.refuses("recover apply %s drill.report --accept-data-loss", n.name)
	})
	if c.has(fiveNodes) { // the report may lack the system shard
		return
	}
	c.write()
	c.check()
	c.whileStopped(func(n *node) {
		c.run("recover plan drill.report --lost %s > drill.plan", nameList(without(c.nodes, n)))
		c.refuses("recover apply %s drill.plan --accept-data-loss", n.name)
	})
}

func (c *cluster) recoverCarelessly() {
	c.whileStopped(func(n *node) {
		c.refuses("recover %s --accept-data-loss", without(c.nodes, n)[0].name) // it runs
		c.refuses("recover %s --shard 1 --accept-data-loss", n.name)
		c.refuses("recover %s --lost %s --accept-data-loss", n.name, nameList(c.nodes))
		c.refuses("recover %s --lost absent --accept-data-loss", n.name)
	})
}
