package machines

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// template has the settings that all nodes share, also those of a twin.
type template struct {
	size, shards, replicas int
	token                  uint64
	reachable              bool
	// joinsToo gives the founders each other's addresses in join.
	joinsToo bool
}

// isEtcds reports whether etcd's flags give such settings. Then any quorum founds the cluster.
func (t template) isEtcds() bool { return t.replicas == 5 && !t.joinsToo }

// cluster is what the operator means to run.
type cluster struct {
	*world
	template
	members []*machine
	// named counts the names that were given out.
	named int
	// written has the keys of all puts, with true for those that were acknowledged.
	written map[string]bool
}

func (w *world) newCluster() *cluster {
	return &cluster{world: w, written: map[string]bool{}, template: template{
		size: pick(w, []int{1, 1, 2, 3, 3, 5}), shards: 1 + w.rng.IntN(2),
		replicas: pick(w, []int{3, 5}), token: pick(w, []uint64{0, 1, 1}),
		reachable: w.chance(0.5), joinsToo: w.chance(0.3),
	}}
}

// newMachine returns a machine with a new name and address, which is not on.
func (c *cluster) newMachine() *machine {
	c.named++
	m := &machine{
		world: c.world, owner: c, disk: emptyDisk(),
		name: fmt.Sprint("m", c.named), address: fmt.Sprint("a", len(c.machines)+1),
	}
	c.machines = append(c.machines, m)
	return m
}

// do runs a procedure, in half of the cases amid faults, and checks the cluster.
func (c *cluster) do(name string, procedure func(*cluster) bool) {
	c.faulty = c.chance(0.5)
	c.sayf("== %s, with faults %v, on %v %+v", name, c.faulty, c.members, c.template)
	if procedure(c) {
		c.result.Reached[name]++
		c.check()
		c.updateJoin()
	}
}

// check waits until all members vote and have met, and then writes and reads through each.
func (c *cluster) check() {
	c.await("all members to vote", c.isWhole)
	c.heal()
	for _, m := range c.members {
		c.await("a put on "+m.String(), func() error { return c.put(m) })
		c.await("a read on "+m.String(), func() error { return c.compare(m) })
		m.disk.needed = true
	}
	c.await("all members to vote", c.isWhole)
	c.wait(2 * lifecycle.StepInterval) // they store the map
}

func (c *cluster) isWhole() error {
	for _, m := range c.members {
		if m.disk.forked {
			c.rejoin(m)
		}
	}
	for _, m := range c.members {
		p := m.process
		switch {
		case !p.serves():
			return fmt.Errorf("%v has no role", m)
		case len(p.peers()) != len(c.members)-1 || len(p.life.Member().Peers()) != len(p.peers()):
			return fmt.Errorf("%v lists %v, and has not met all", m, p.peers())
		}
		if err := verdict.Judge(p.named(), p.reports()).Votes(p.id()); err != nil {
			return fmt.Errorf("%v: %w", m, err)
		}
	}
	return nil
}

// rejoin follows the advice for the later side of a fork: an empty directory, and --join.
func (c *cluster) rejoin(m *machine) {
	m.wipe()
	m.flags = flags{}
	for _, other := range c.members {
		if other.disk.needed {
			m.flags.join = append(m.flags.join, other.address)
		}
	}
	m.switchOn()
}

// call returns the reply of a machine's node to a request.
func (c *cluster) call(m *machine, req worker.Request) worker.Reply {
	reply, p := worker.Reply{Err: errNoAnswer}, m.process
	if p.serves() {
		p.store.submit(req, func(r worker.Reply) { reply = r })
	}
	for p.serves() && errors.Is(reply.Err, errNoAnswer) {
		c.wait(5 * latency)
	}
	return reply
}

// put writes a new key through a machine.
func (c *cluster) put(m *machine) error {
	key := binary.BigEndian.AppendUint64(nil, c.rng.Uint64())
	err := c.call(m, worker.Request{
		Txn: &kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{Key: key}}}},
	}).Err
	c.written[string(key)] = err == nil
	return err
}

func (c *cluster) readAll(m *machine) worker.Reply {
	return c.call(m, worker.Request{Range: &kv.RangeRequest{}})
}

// compare fails the run if a machine serves other keys than the cluster's. It returns the error of
// one that serves none.
func (c *cluster) compare(m *machine) error {
	reply := c.readAll(m)
	if reply.Err != nil {
		return reply.Err
	}
	missing := maps.Clone(c.written)
	for _, pair := range reply.Range.KVs {
		if _, ok := missing[string(pair.Key)]; !ok {
			c.failf("%v serves the key %x of another cluster", m, pair.Key)
		}
		delete(missing, string(pair.Key))
	}
	maps.DeleteFunc(missing, func(_ string, acknowledged bool) bool { return !acknowledged })
	if len(missing) > 0 {
		c.failf("%v lacks %d acknowledged writes", m, len(missing))
	}
	return nil
}

// changeMap proposes the result of change through any member, until change returns no map.
func (c *cluster) changeMap(
	what string, change func(*placement.Map, *placement.Reports) (placement.Map, error),
) {
	c.await(what, func() error {
		m := pick(c.world, c.members)
		if !m.process.serves() {
			return errNoAnswer
		}
		next, err := change(m.process.named(), m.process.reports())
		if err != nil || next.Version() == 0 {
			return err
		}
		return c.call(m, worker.Request{Map: &wire.MapRequest{Next: next.Encode()}}).Err
	})
}

// survives reports whether all shards of a whole cluster keep a majority without some members.
func (c *cluster) survives(lost ...*machine) bool {
	m := c.members[0].process.named()
	for _, s := range m.ByID() {
		left := slices.DeleteFunc(slices.Clone(s.Nodes), func(id kv.NodeID) bool {
			return slices.ContainsFunc(lost, func(l *machine) bool { return l.process.id() == id })
		})
		if 2*len(left) <= len(s.Nodes) {
			return false
		}
	}
	return true
}

// startAll switches machines on in any order, together or with pauses.
func (c *cluster) startAll(machines []*machine) {
	pause := pick(c.world, []time.Duration{latency, 200 * time.Millisecond, 4 * time.Second})
	for _, m := range shuffled(c.world, machines) {
		m.switchOn()
		c.wait(c.upTo(pause))
	}
}

func (c *cluster) stopAll() {
	for _, m := range c.members {
		m.switchOff()
	}
}

// listFounders gives all members the flags of a new cluster.
func (c *cluster) listFounders() {
	for _, m := range c.members {
		m.flags = flags{founders: slices.Clone(c.members)}
		for _, other := range c.members {
			if c.joinsToo && other != m {
				m.flags.join = append(m.flags.join, other.address)
			}
		}
	}
}
