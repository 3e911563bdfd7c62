package node

import (
	"net"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
)

// testHooks are settings for tests. Zero fields are the defaults.
type testHooks struct {
	// fs has the directory; clock replaces the machine's clock.
	fs      vfs.FS
	clock   func() wire.Instant
	dial    transport.Dialer
	bounds  replica.Bounds
	watches watch.Bounds
	// listen opens the peer port, in place of a socket of the system.
	listen func(address string) net.Listener
	// wallOffset is TestOptions.WallOffset.
	wallOffset func() time.Duration
	// electionTicks replaces the default of replica.DefaultTiming: with many, a busy
	// machine does not look like a dead leader.
	electionTicks int
	// memtableBytes and segmentBytes are the sizes of parts of the storage.
	memtableBytes uint64
	segmentBytes  int64
	// sizesPause is the time between two measurements of the shards. By default a busy
	// machine makes it longer.
	sizesPause time.Duration
	// prefetchMax replaces the constant: a busy machine reads less in that time.
	prefetchMax time.Duration
	// diskReads replaces the count of the operating system, for a disk that fs simulates.
	diskReads func() int64
	// boundsBytesMax replaces the constant, so that a few long keys fill a node.
	boundsBytesMax int64
	// closeMax replaces the constant: a busy machine looks like a disk that hangs.
	closeMax time.Duration
	// handoverMax replaces the two seconds: a busy machine looks like peers that hang.
	handoverMax time.Duration
	// claimBytesMax is TestOptions.ClaimBytesMax.
	claimBytesMax int64
	// snapshotChecks has a channel for a shard: each value makes the sender of its snapshot
	// check at once whether that should go on.
	snapshotChecks map[kv.ShardID]chan struct{}
}

// TestOptions are for tests in other packages and the processes that they start. Zero
// fields are the defaults.
type TestOptions struct {
	// Files is the file system of the directory (internal/testing/faultfs).
	Files vfs.FS
	// Clock never goes back. It is read from any goroutine.
	Clock func() wire.Instant
	// WallOffset is added to the date that the node reads, on any goroutine.
	WallOffset func() time.Duration
	// Dial connects to other nodes.
	Dial transport.Dialer
	// LogKeepEntries is the number of log entries that a shard keeps for slow
	// followers, and PartBytes the size of memtables and log segments. With low values,
	// logs are truncated and followers need snapshots all the time.
	LogKeepEntries uint64
	PartBytes      int64
	// ClaimBytesMax is that of tenancy.Room.
	ClaimBytesMax int64
}

// SetTestOptions applies o.
func (c *Config) SetTestOptions(o TestOptions) {
	c.hooks = testHooks{
		fs: o.Files, clock: o.Clock, dial: o.Dial, wallOffset: o.WallOffset,
		memtableBytes: uint64(o.PartBytes), segmentBytes: o.PartBytes,
		claimBytesMax: o.ClaimBytesMax,
	}
	if o.LogKeepEntries > 0 {
		c.hooks.bounds = replica.DefaultBounds()
		c.hooks.bounds.LogKeepEntries = o.LogKeepEntries
	}
}

// TestDialer returns TestOptions.Dial, which also connects to the source of a standby.
func (c *Config) TestDialer() transport.Dialer { return c.hooks.dial }
