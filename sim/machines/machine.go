package machines

import (
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// machine runs one node under a supervisor.
type machine struct {
	*world
	owner         *cluster
	name, address string
	flags         flags
	disk          *disk
	// process is nil between two starts, and while the machine is not on.
	process  *process
	on       bool
	cutUntil time.Duration
	// damage is that of its data of etcd.
	damage damage
}

// flags are the settings in which the nodes of a cluster differ.
type flags struct {
	// founders is initial-cluster, nil for the node alone.
	founders []*machine
	join     []string
	existing bool
}

func (f flags) mayFound() bool { return !f.existing && (f.founders != nil || f.join == nil) }

// disk is a data directory.
type disk struct {
	// desc is nil in an empty directory.
	desc   *lifecycle.Description
	engine *memory.Engine
	files  *vfs.MemFS
	// forked keeps the directory from starting.
	forked bool
	// needed is true if it has data of a cluster that the operator means to run.
	needed bool
	// etcd is the data of etcd that is yet to be taken over, takeover what has become of it.
	etcd     *lifecycle.EtcdState
	takeover *lifecycle.Takeover
}

func emptyDisk() *disk { return &disk{engine: memory.New(), files: vfs.NewMem()} }

func (m *machine) String() string { return m.name + "@" + m.address }

func (m *machine) switchOn() {
	m.on = true
	m.start()
}

func (m *machine) switchOff() {
	m.on = false
	m.end(nil)
}

// wipe switches the machine off, and gives it an empty disk. It keeps its flags.
func (m *machine) wipe() {
	m.switchOff()
	m.sayf("%v gets an empty disk", m)
	m.disk = emptyDisk()
}

func (m *machine) start() {
	if !m.on || m.process != nil || m.disk.forked {
		return
	}
	m.sayf("%v starts: founders %v, join %v, existing %v", m, m.flags.founders, m.flags.join,
		m.flags.existing)
	m.process = &process{machine: m, life: lifecycle.New(m.clock(), m.settings())}
	m.process.begin()
}

// end ends the process with its error, or kills it if that is nil.
func (m *machine) end(err error) {
	if m.process == nil {
		return
	}
	m.sayf("%v ends: %v", m, cmp.Or(err, errors.New("killed")))
	if err != nil && m.disk.needed && !errors.Is(err, lifecycle.ErrNotReplaced) {
		m.failf("%v has data, and stops: %v", m, err)
	}
	if m.disk.forked = errors.Is(err, lifecycle.ErrForked); m.disk.forked {
		m.result.Reached["a fork stops"]++
	}
	m.process, m.disk.engine = nil, m.disk.engine.Crash(m.rng)
	m.after(m.upTo(faultMax), m.start)
}

// settings derives from the flags what package node does.
func (m *machine) settings() lifecycle.Settings {
	t, founders := m.owner.template, m.flags.founders
	s := lifecycle.Settings{
		Self: wire.Node{
			Name: m.name, Peer: m.address,
			Incarnation: kv.Incarnation(m.rng.Uint64() | 1), Process: m.rng.Uint64(),
		},
		Token: t.token, Join: m.flags.join, Reachable: t.reachable, Dir: "data", Logger: discard,
		MayFound: m.flags.mayFound(), ByQuorum: t.isEtcds(),
	}
	if founders == nil {
		founders = []*machine{m}
	}
	layout, id := placement.Layout{Shards: t.shards, Replicas: t.replicas}, fnv.New64a()
	for i, founder := range founders {
		node := wire.Node{ID: kv.NodeID(i + 1), Name: founder.name, Peer: founder.address}
		s.Founders, layout.Nodes = append(s.Founders, node), append(layout.Nodes, node.ID)
		if fmt.Fprint(id, node.Name); t.token == 0 {
			fmt.Fprint(id, node.Peer)
		}
	}
	first, err := layout.Build()
	m.must(err)
	s.Cluster, s.First = kv.ClusterID(id.Sum64()), &first
	return s
}

var discard = slog.New(slog.DiscardHandler)

// restore writes what miruvor restore makes of a backup without keys, which has a checksum.
func (m *machine) restore(checksum uint64) {
	m.wipe()
	s := m.settings()
	id := member.Identity{
		Format: member.Format, Cluster: s.Cluster ^ kv.ClusterID(checksum), Name: m.name,
		Node:        kv.NodeID(max(0, slices.Index(m.flags.founders, m)) + 1),
		Incarnation: s.Self.Incarnation, Level: feature.Current,
	}
	b := m.disk.engine.NewBatch()
	m.must(lifecycle.Bootstrap(b, s.First, id.Node))
	m.must(errors.Join(b.Commit(), member.WriteIdentity(m.disk.engine, id)))
	m.disk.desc = &lifecycle.Description{Cluster: id.Cluster, Name: m.name, Origin: "restored"}
	m.disk.needed = true
}

// forgetFounding makes the directory one of an earlier release.
func (m *machine) forgetFounding() {
	id, _, err := member.LoadIdentity(m.disk.engine)
	id.Founding = member.Founding{}
	m.must(errors.Join(err, member.WriteIdentity(m.disk.engine, id)))
}
