package machines

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// procedures are what the operator does to a whole cluster. Each reports whether it was possible.
var procedures = []struct {
	name string
	run  func(*cluster) bool
}{
	{"join", (*cluster).join},
	{"add and promote", (*cluster).addAndPromote},
	{"remove", (*cluster).remove},
	{"lose a disk", (*cluster).loseDisk},
	{"cut the power", (*cluster).cutPower},
	{"run a twin", (*cluster).runTwin},
	{"restore", (*cluster).restore},
	{"upgrade", (*cluster).upgrade},
}

const membersMax = 6

// found starts the founders, perhaps a quorum first. One may lose its disk meanwhile.
func (c *cluster) found() bool {
	for range c.size {
		c.members = append(c.members, c.newMachine())
	}
	c.listFounders()
	if c.isEtcds() && c.size >= 3 {
		c.startAll(shuffled(c.world, c.members)[:c.size/2+1])
		c.wait(4*time.Second + c.upTo(4*time.Second))
	}
	c.startAll(c.members)
	if m := pick(c.world, c.members); c.size >= 3 && c.chance(0.3) {
		c.wait(c.upTo(300 * time.Millisecond))
		m.wipe()
		m.switchOn()
	}
	return true
}

// join starts one or two nodes with --join.
func (c *cluster) join() bool {
	known := c.members
	for range min(1+c.rng.IntN(2), membersMax-len(known)) {
		m := c.newMachine()
		m.flags.join = []string{pick(c.world, known).address}
		c.members = append(c.members, m)
		m.switchOn()
	}
	return len(c.members) > len(known)
}

// addAndPromote adds a member as kubeadm does.
func (c *cluster) addAndPromote() bool {
	if len(c.members) == membersMax {
		return false
	}
	added := c.newMachine()
	find := func(m *placement.Map) *placement.Node {
		node, _ := m.Find("", added.address) // no error without a name
		return node
	}
	c.changeMap("member add", func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		if find(m) != nil {
			return placement.Map{}, nil
		}
		return m.JoinAsLearner("", added.address, r)
	})
	c.members = append(c.members, added)
	added.flags = flags{founders: slices.Clone(c.members), existing: true}
	added.switchOn()
	c.changeMap("promote", func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		switch node := find(m); {
		case node == nil:
			return placement.Map{}, kv.ErrNodeNotFound
		case node.State == placement.NodeLearner:
			return verdict.Judge(m, r).Promote(node.ID)
		}
		return placement.Map{}, nil
	})
	return true
}

// remove removes a member, and switches it off at once. Unless its flags ask to join, it then
// starts once more, with its disk or an empty one.
func (c *cluster) remove() bool {
	if len(c.members) == 1 {
		return false
	}
	gone := pick(c.world, c.members)
	id := gone.process.id()
	gone.disk.needed = false
	c.members = slices.DeleteFunc(c.members, func(m *machine) bool { return m == gone })
	c.changeMap("leave", func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return m.Leave(id, r)
	})
	c.changeMap("remove", func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		if err := verdict.Judge(m, r).HasLeft(id); err != nil || m.IsGone(id) {
			return placement.Map{}, err
		}
		return m.Remove(id)
	})
	if gone.switchOff(); gone.flags.join == nil {
		if c.chance(0.8) {
			gone.wipe()
		}
		gone.switchOn()
		c.wait(4 * time.Second)
		gone.switchOff()
	}
	return true
}

// updateJoin gives the members' addresses to each node whose flags name no other member.
func (c *cluster) updateJoin() {
	for _, m := range c.members {
		if !m.flags.mayFound() && !c.namesMember(m) {
			m.flags.join = c.addresses()
		}
	}
}

func (c *cluster) addresses() (list []string) {
	for _, m := range c.members {
		list = append(list, m.address)
	}
	return list
}

func (c *cluster) namesMember(m *machine) bool {
	return slices.ContainsFunc(c.members, func(other *machine) bool {
		return other != m && (slices.Contains(m.flags.join, other.address) ||
			slices.Contains(m.flags.founders, other))
	})
}

// loseDisk restarts a member with an empty disk and its old flags.
func (c *cluster) loseDisk() bool {
	m := pick(c.world, c.members)
	if !c.survives(m) {
		return false
	}
	m.wipe()
	m.switchOn()
	return true
}

// cutPower stops all members. Some come back first, with empty disks and their old flags, and may
// found the cluster anew, with which a new node may join. Then the others return.
func (c *cluster) cutPower() bool {
	order := slices.Clone(c.members) // the founders come first
	if c.chance(0.3) {
		order = shuffled(c.world, order)
	}
	lost := order[:c.rng.IntN(len(order))]
	survives := c.survives(lost...)
	mountsLate := !slices.ContainsFunc(order[len(lost):], func(m *machine) bool {
		return len(m.process.store.worker.Replicas().Status()) > 0
	})
	c.stopAll()
	var disks []*disk
	for _, m := range lost {
		disks = append(disks, m.disk)
		m.wipe()
	}
	c.startAll(lost)
	c.wait(c.upTo(6 * time.Second))
	c.heal()
	newcomer := c.joinFork(lost)
	c.startAll(order[len(lost):])
	c.wait(5 * time.Second)
	for _, m := range append(order, newcomer...) {
		_ = c.compare(m) // it serves the acknowledged writes, or nothing
	}
	for _, m := range newcomer {
		if m.switchOff(); !m.disk.forked {
			c.failf("%v has not heard that its cluster is a fork", m)
		}
	}
	if mountsLate { // the nodes without data must not turn the disks away
		c.result.Reached["disks return"]++
		c.stopAll()
		for i, m := range lost {
			m.disk = disks[i]
		}
		c.startAll(c.members)
	}
	return survives || mountsLate || c.restore()
}

// joinFork adds a node to the cluster that emptied machines have founded, if they have.
func (c *cluster) joinFork(emptied []*machine) []*machine {
	if len(emptied) == 0 || c.readAll(emptied[0]).Err != nil {
		return nil
	}
	c.result.Reached["a fork grows"]++
	m := c.newMachine()
	m.flags.join = []string{emptied[0].address}
	m.switchOn()
	c.wait(5 * time.Second)
	return []*machine{m}
}

// runTwin founds a second cluster from the template. One of its nodes gets the address of a member
// with the same name, which is down meanwhile. Another member may ask there, with an empty disk.
func (c *cluster) runTwin() bool {
	down := pick(c.world, c.members)
	twin := &cluster{world: c.world, template: c.template, written: map[string]bool{}}
	for range c.size {
		twin.members = append(twin.members, twin.newMachine())
	}
	i := slices.IndexFunc(twin.members, func(m *machine) bool { return m.name == down.name })
	if i < 0 || c.size == 1 { // a lone founder with that name and address is a fork
		return false
	}
	emptied := pick(c.world, c.members)
	survives := c.survives(emptied)
	down.switchOff()
	twin.members[i].address = down.address
	twin.listFounders()
	twin.startAll(twin.members)
	twin.check()
	// A node that only joins takes whichever cluster is at the address that it was given.
	if survives && emptied != down && emptied.flags.founders != nil {
		emptied.wipe()
		emptied.switchOn()
	}
	c.wait(6 * time.Second)
	twin.stopAll()
	down.switchOn()
	return true
}

// restore restores all members as founders, or one, which the others join. Until its turn, a member
// may go on running in the old cluster.
func (c *cluster) restore() bool {
	for _, m := range c.members {
		if !m.disk.needed || c.chance(0.8) { // an empty one would join before its turn
			m.switchOff()
		}
		m.disk.needed = false
	}
	c.listFounders()
	checksum, first, alone := c.rng.Uint64(), c.members[0], c.chance(0.5)
	if alone {
		first.switchOff() // or the others would join the old cluster
	}
	for _, m := range shuffled(c.world, c.members) {
		switch m.switchOff(); {
		case !alone:
			m.restore(checksum)
		case m == first:
			m.flags = flags{}
			m.restore(checksum)
		default:
			m.flags = flags{join: []string{first.address}}
			m.wipe()
		}
		m.switchOn()
		c.wait(c.upTo(2 * time.Second))
	}
	clear(c.written)
	return true
}

// upgrade restarts all members with directories of an earlier release.
func (c *cluster) upgrade() bool {
	c.stopAll()
	for _, m := range c.members {
		m.forgetFounding()
	}
	c.startAll(c.members)
	return true
}
