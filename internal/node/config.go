package node

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/backup/archive"
	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/directio"
)

// Durability says where a write must be stored before it is answered.
type Durability string

const (
	// DurabilitySync: on stable storage of a quorum (fdatasync).
	DurabilitySync Durability = "sync"
	// DurabilityOS: in the page cache of a quorum. It survives killed
	// processes, not a power loss of a quorum.
	DurabilityOS Durability = "os"
	// DurabilityMemory: in the memory of a quorum. Nothing is kept on disk, and a node
	// that restarts rejoins as a replacement.
	DurabilityMemory Durability = "memory"
)

// Member is a node of a new cluster.
type Member struct {
	Name string
	// Peer is the node's address (package netaddr) for the other nodes.
	Peer string
}

// Cluster describes a new cluster. All its nodes get the same description.
type Cluster struct {
	Members []Member
	// PeerFromMembers is true if the node's AdvertisePeer was not set, but taken from Members,
	// which may be out of date.
	PeerFromMembers bool
	// Shards and SplitAt split the key space (placement.Layout).
	Shards  int
	SplitAt [][]byte
	// Replicas is the maximum number of replicas of a shard, 0 for 3.
	Replicas int
	// Everywhere gives every voting member every shard. Replicas then only shapes the first map,
	// on which the cluster's ID depends.
	Everywhere bool
	// Token distinguishes clusters whose members have the same names; without a token,
	// their first addresses do. Restore sets the token of a cluster that starts from a
	// backup.
	Token string
	// Join are peer addresses of members of a running cluster. A node with a new data
	// directory joins it instead of founding one. A member also looks for its peers there.
	Join []string
	// MayFound lets the node found the cluster with the other Members if no node of
	// Join lets it in.
	MayFound bool
	// MustExist keeps a new directory from founding a cluster. The node joins through Join, or
	// through the other Members if their cluster lists it.
	MustExist bool
	// Reachable is true if other machines can connect to the node. Before it founds a cluster, it
	// then waits a moment for the nodes of an earlier one.
	Reachable bool
	// Unnamed is true if the node has DefaultName because it was given none.
	Unnamed bool
	// AsEtcd applies etcd's rules: members may have any name, any quorum founds the cluster, and
	// the data directory records Members and may hold other files.
	AsEtcd bool
	// Recorded is true if Members come from the data directory. Hints then has the members of the
	// settings. Their addresses and AdvertisePeer are tried too, but don't change the list.
	Recorded bool
	Hints    []Member
	// Plain is transport.Options.Plain.
	Plain string
	// TLS secures the connections between the nodes, unless it is nil.
	TLS *certs.Peers
}

// MembersMax is the maximum number of nodes of a cluster.
const MembersMax = placement.Everywhere

// Config has the settings of a node.
type Config struct {
	Name string
	// Dir is the data directory. It is not used with DurabilityMemory.
	Dir string
	// Listen is the peer address to bind; AdvertisePeer and AdvertiseClient are the
	// addresses for other nodes and clients.
	Listen          string
	AdvertisePeer   string
	AdvertiseClient string
	// ReusePort binds all ports with SO_REUSEPORT.
	ReusePort bool
	// Source, if valid, is the local address of connections to other nodes.
	Source netip.Addr
	// MoreClients is wire.Node.MoreClients.
	MoreClients string
	// Listener, unless nil, is bound to Listen already. A node that has started closes it.
	Listener   net.Listener
	Cluster    Cluster
	Durability Durability
	ReadMode   replica.ReadMode
	// Workers is the number of threads, 0 for a default by the number of processors.
	Workers        int
	Limits         kv.Limits
	RequestTimeout time.Duration
	// Timers are this node's own, and it measures the round trips for them; nil is the defaults.
	Timers *timing.Timers

	// Engine is the storage engine. "" is the directory's engine, or storage.Default
	// for a new directory.
	Engine storage.Name
	// AutoCompaction says when the cluster compacts itself. Only the setting of the
	// system shard's leader counts, so give all nodes the same.
	AutoCompaction control.AutoCompaction
	// Backups are the automatic backups of the cluster.
	Backups archive.Plan
	// Certificates are those of all ports, for the status. It may be nil.
	Certificates *certs.Sources
	// QuotaBytes is the engine's maximum size on disk without garbage, above which the node
	// raises kv.AlarmNoSpace. With 0 the disk is the limit. A part of the disk is kept free
	// in any case.
	QuotaBytes int64
	// ReplaceAfter is the time after which the replicas of an unreachable node are
	// replaced on other nodes, 0 for never. Only the setting of the system shard's
	// leader counts, so give all nodes the same.
	ReplaceAfter time.Duration
	// AutoSplitBytes is the size at which a shard is split, AutoSplitLoad the load
	// (kv.Traffic.Load) or placement.BySaturation; 0 is never. The leaders of the system shard and
	// of the shard must both have them.
	AutoSplitBytes, AutoSplitLoad int64
	// SnapshotRate limits the bytes a second of the snapshots that the node sends to
	// new replicas and to those far behind; 0 is no limit.
	SnapshotRate int64
	// CompareInterval is the time between two comparisons of a shard's replicas, and between two
	// reads of all files. With 0 they go by pace.RoutineRate.
	CompareInterval time.Duration
	// CompareAtStart keeps a restarted node unready until its replicas are compared.
	CompareAtStart bool
	// Zone is the node's zone, or "". The replicas of a shard are spread over zones.
	Zone string
	// AvoidLeading has other nodes lead the shards of this one, if they can.
	AvoidLeading bool
	// MemoryBytes is the memory that the node should use, 0 if that is unknown.
	// It sets the sizes of caches, and is no hard limit.
	MemoryBytes int64
	// Neighbors is the number of other nodes that count on the same MemoryBytes.
	Neighbors int
	// CacheBytes is the size of the engine's cache, which then comes in addition to
	// MemoryBytes. With 0 it is a share of that.
	CacheBytes int64
	// IsMemoryShort, if set, reports whether the process is near its limit of memory.
	IsMemoryShort func() bool
	// FilesMax is how many files the node may have open, its connections included, 0 for
	// any number.
	FilesMax int
	// OnEngineWork, if set, is the engine's Options.OnWork.
	OnEngineWork func(begins bool)

	// Takeover is nil unless the node runs in the place of an etcd.
	Takeover Takeover

	// RecoverPanics makes a panic of a worker a failure of the node, instead of the end of the
	// process. Workers panic on a broken invariant, and on I/O errors while they apply entries.
	RecoverPanics bool

	Version string
	Logger  *slog.Logger

	// hooks are settings for tests.
	hooks testHooks
}

const (
	workersMax = 64
	// RequestBytesCeil is the highest limit of a request.
	RequestBytesCeil  = kv.ValueBytesMax
	requestTimeoutMax = 10 * time.Minute
	defaultReplicas   = 3
)

func (c Config) withDefaults() Config {
	c.Durability = cmp.Or(c.Durability, DurabilitySync)
	c.Timers = cmp.Or(c.Timers, timing.New(timing.Settings{}))
	c.RequestTimeout = cmp.Or(c.RequestTimeout, c.Timers.Settings().RequestTimeout())
	c.AdvertisePeer = cmp.Or(c.AdvertisePeer, c.Listen)
	c.Limits = cmp.Or(c.Limits, kv.DefaultLimits)
	c.Cluster.Replicas = cmp.Or(c.Cluster.Replicas, defaultReplicas)
	c.Cluster.Shards = cmp.Or(c.Cluster.Shards, 1)
	if len(c.Cluster.Members) == 0 {
		c.Cluster.Members = []Member{{Name: c.Name, Peer: c.AdvertisePeer}}
	}
	if c.hooks.fs == nil {
		c.hooks.fs = directio.FS
	}
	if c.hooks.clock == nil {
		c.hooks.clock = readClock
	}
	c.hooks.bounds = cmp.Or(c.hooks.bounds, c.replicaBounds())
	if c.hooks.watches == (watch.Bounds{}) {
		c.hooks.watches = watchBounds(c.MemoryBytes)
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns all errors in c, each as kv.ErrInvalid with the name of the option
// and its bound.
func (c Config) Validate() error {
	c = c.withDefaults()
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, kv.Invalid(format, args...))
	}
	if err := c.Cluster.checkName(c.Name); err != nil {
		bad("name: %v", err)
	}
	if c.Dir == "" && c.Durability != DurabilityMemory {
		bad("data: durability %q needs a directory", c.Durability)
	}
	switch c.Durability {
	case DurabilitySync, DurabilityOS, DurabilityMemory:
	default:
		bad("durability: %q is not one of sync, os, memory", c.Durability)
	}
	if c.Engine != "" {
		problems = append(problems, c.Engine.Check())
	}
	if c.Engine == storage.Memory && c.Durability != DurabilityMemory {
		bad("storage-engine: memory keeps nothing on disk, so it needs durability memory, not %s",
			c.Durability)
	}
	if c.Limits.RequestBytesMax > RequestBytesCeil {
		bad("max-request-bytes: %d, the limit is %d", c.Limits.RequestBytesMax, RequestBytesCeil)
	}
	if c.Workers < 0 || c.Workers > workersMax {
		bad("workers: %d is outside 0 to %d", c.Workers, workersMax)
	}
	if c.RequestTimeout < time.Millisecond || c.RequestTimeout > requestTimeoutMax {
		bad("request-timeout: %v is outside 1ms to %v", c.RequestTimeout, requestTimeoutMax)
	}
	if err := netaddr.Check(c.Listen); err != nil {
		bad("peer: %q is not host:port: %v", c.Listen, err)
	}
	problems = append(problems, c.Cluster.validate(c.Name)...)
	problems = append(problems, c.validateOwnEntry()...)
	problems = append(problems, checkAutoCompaction(c.AutoCompaction)...)
	problems = append(problems, c.Backups.Check())
	problems = append(problems, c.checkCache())
	if c.QuotaBytes < 0 {
		bad("quota-backend-bytes: %d, it must not be negative", c.QuotaBytes)
	}
	return errors.Join(problems...)
}

// validateOwnEntry checks that the members have this node, and no other one at its address. A
// node with a directory may be there by a former name.
func (c Config) validateOwnEntry() (problems []error) {
	if !c.Cluster.lists(c.Name) {
		if c.hasID() {
			return nil
		}
		problems = append(problems, kv.Invalid("initial-cluster: it does not name this node, %q. "+
			"It has to list all nodes, the same on each, and has %s", c.Name,
			c.Cluster.listMembers()))
	}
	for _, m := range c.Cluster.Members {
		isOwn := m.Peer == c.AdvertisePeer || m.Peer == c.Listen && !c.Cluster.AsEtcd
		if m.Name != c.Name && isOwn && !c.Cluster.Recorded {
			problems = append(problems, kv.Invalid("peer: this node is %q, but initial-cluster "+
				"has the address %s for %q: one of name, peer and initial-cluster is another "+
				"node's", c.Name, m.Peer, m.Name))
		}
	}
	return problems
}

func (cl Cluster) validate(self string) []error {
	var problems []error
	bad := func(format string, args ...any) {
		problems = append(problems, kv.Invalid(format, args...))
	}
	if len(cl.Members) > MembersMax {
		bad("initial-cluster: %d nodes, the limit is %d", len(cl.Members), MembersMax)
	}
	names, peers := map[string]bool{}, map[string]string{}
	for _, m := range cl.Members {
		switch err := cl.checkName(m.Name); {
		case names[m.Name]:
			bad("initial-cluster: the name %q is given twice", m.Name)
		case err != nil && m.Name != self: // Validate reports the node's own name
			bad("initial-cluster: %v", err)
		}
		names[m.Name] = true
		if other, ok := peers[m.Peer]; ok {
			bad("initial-cluster: %q and %q have the same address %s", other, m.Name, m.Peer)
		}
		peers[m.Peer] = m.Name
		if err := netaddr.Check(m.Peer); err != nil {
			bad("initial-cluster: %q of %q is not host:port", m.Peer, m.Name)
		}
	}
	if _, err := cl.layout().Build(); err != nil {
		problems = append(problems, err)
	}
	return problems
}

// nodes returns the members with their IDs: from 1, in the order of their labels.
func (cl Cluster) nodes() []wire.Node {
	members := slices.SortedFunc(slices.Values(cl.Members), func(a, b Member) int {
		return cmp.Compare(cl.label(a), cl.label(b))
	})
	nodes := make([]wire.Node, len(members))
	for i, m := range members {
		nodes[i] = wire.Node{ID: kv.NodeID(i + 1), Name: m.Name, Peer: m.Peer}
	}
	return nodes
}

func (cl Cluster) layout() placement.Layout {
	l := placement.Layout{Shards: cl.Shards, SplitAt: cl.SplitAt, Replicas: cl.Replicas}
	for _, n := range cl.nodes() {
		l.Nodes = append(l.Nodes, n.ID)
	}
	return l
}

// id returns the cluster's ID: a hash of the settings that its nodes share. Without a
// token it includes the peer addresses, so that two clusters with the same names never
// mix. With a token it does not, so that a lost directory can be replaced after
// addresses have changed.
func (cl Cluster) id() kv.ClusterID {
	h := fnv.New64a()
	fmt.Fprintf(h, "%s\x00%s", cl.Token, cl.shape())
	for _, n := range cl.nodes() {
		if cl.Token == "" {
			fmt.Fprintf(h, "\x00%s", n.Peer)
		}
	}
	return kv.ClusterID(h.Sum64())
}

// tokenHash returns lifecycle.Settings.Token.
func (cl Cluster) tokenHash() uint64 {
	if cl.Token == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(cl.Token))
	return binary.BigEndian.Uint64(sum[:]) | 1
}

// listsFounders reports whether Members describe a cluster. Those of a node that only joins don't.
func (cl Cluster) listsFounders() bool { return len(cl.Join) == 0 || cl.MayFound }

// listMembers returns the members as text.
func (cl Cluster) listMembers() string {
	return lifecycle.ListMembers(lifecycle.Listed(cl.nodes()))
}

// readable returns a shape with its split points as text.
func readable(shape string) string {
	before, keys, ok := strings.Cut(shape, ", split at ")
	if !ok {
		return shape
	}
	list := strings.Fields(keys)
	for i, text := range list {
		if key, err := hex.DecodeString(text); err == nil {
			list[i] = strconv.Quote(string(key))
		}
	}
	return before + ", split at " + strings.Join(list, " ")
}

// shape describes in one line the properties that a cluster can't change later.
// Addresses are not among them.
func (cl Cluster) shape() string {
	var b strings.Builder
	b.WriteString("nodes")
	for _, n := range cl.nodes() {
		fmt.Fprintf(&b, " %q", cl.label(Member{n.Name, n.Peer}))
	}
	fmt.Fprintf(&b, ", %d shards, %d replicas", cl.Shards, cl.Replicas)
	if cl.SplitAt != nil {
		b.WriteString(", split at")
		for _, key := range cl.SplitAt {
			b.WriteString(" " + hex.EncodeToString(key))
		}
	}
	return b.String()
}
