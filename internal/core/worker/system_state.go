package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// SystemState is what a node knows about the system shard.
type SystemState struct {
	// Leader is its leader, 0 if none is known; Term is the leader's term.
	Leader kv.NodeID
	Term   uint64
	// Alarms are the cluster's alarms. They must not be modified.
	Alarms []kv.Alarm
	// Compacted is the cluster's compaction floor, 0 on a node without a replica of the shard.
	Compacted kv.Revision
	// Mode is the cluster's, as of ModeEpoch.
	Mode      wire.Mode
	ModeEpoch uint64
}

// systemMonitor follows the state of the system shard, in the worker that serves it: by
// the local replica, or if this node has none, by asking the leader regularly. On the
// leader, it announces new maps to such nodes.
type systemMonitor struct {
	replicas *Replicas
	calls    *calls
	// published is the state that the node was last told.
	published SystemState
	// alarms and mode are the newest that are known.
	alarms keyspace.Alarms
	mode   wire.ModeState
	// term is the term of the leader that last answered, at heardAt.
	term    uint64
	heardAt wire.Instant
	// asking means that a request is pending; the next one is due at askAt.
	asking bool
	askAt  wire.Instant
	// mapAt is the time of the next request for a newer map.
	mapAt wire.Instant
	// announced is the version of the map that this node has last announced, encoded the map
	// that it was last asked for.
	announced uint64
	encoded   encodedMap
}

const (
	// systemPollPause is the time between two requests to the leader.
	systemPollPause = wire.Instant(500 * time.Millisecond)
	// mapPause is the time between two requests for a newer map. They are needed if an
	// announcement is lost.
	mapPause = wire.Instant(3 * time.Second)
	// systemLeaderTimeout is how long a leader that does not answer still counts as the
	// leader.
	systemLeaderTimeout = 3 * timing.Silence
)

// update updates the state. It returns the new one if it has changed, else nil.
func (o *systemMonitor) update(now wire.Instant) *SystemState {
	if !o.isServedHere() {
		return nil
	}
	s := SystemState{Term: o.term}
	if sys := o.replicas.byShard[kv.SystemShard]; sys != nil {
		o.learn(sys.Alarms().Current(), sys.Mode())
		s.Leader, s.Term, s.Compacted = sys.Leader(), sys.Term(), sys.Compacted()
	} else if now-o.heardAt < o.calls.cfg.Timing.Of(systemLeaderTimeout) && o.heardAt != 0 {
		s.Leader = o.calls.rpc.KnownLeader(kv.SystemShard)
	}
	s.Alarms, s.Mode, s.ModeEpoch = o.alarms.Raised, o.mode.Mode, o.mode.Epoch
	same := slices.Equal(s.Alarms, o.published.Alarms) && s.Compacted == o.published.Compacted
	if same && s.Leader == o.published.Leader && s.Term == o.published.Term &&
		s.ModeEpoch == o.published.ModeEpoch {
		return nil
	}
	o.published = s
	return new(s)
}

// isServedHere reports whether this worker serves the system shard.
func (o *systemMonitor) isServedHere() bool { return o.calls.cfg.Slot.has(kv.SystemShard) }

// learn stores alarms and a mode, unless newer ones are known.
func (o *systemMonitor) learn(a keyspace.Alarms, mode wire.ModeState) {
	if mode.Epoch > o.mode.Epoch {
		o.mode = mode
	}
	if a.Index > o.alarms.Index {
		o.alarms = a
	}
}

// hear records the alarms and the term from the system shard's leader.
func (o *systemMonitor) hear(now wire.Instant, told *wire.Alarms) {
	o.learn(keyspace.Alarms{Index: told.Index, Raised: told.Raised},
		wire.ModeState{Mode: told.Mode, Epoch: told.ModeEpoch})
	o.term, o.heardAt = max(o.term, told.Term), now
}

// announceMap sends the version of a new map to the nodes that may not get it by the log of the
// system shard, which sys leads. A new leader repeats it: the last one may have died too early.
func (o *systemMonitor) announceMap(sys *replica.Replica, effects *Effects) {
	version := sys.ClusterMap().Current().Version()
	if version <= o.announced {
		return
	}
	o.announced = version
	for _, node := range o.replicas.members() {
		// A learner may still wait for its snapshot.
		if r, ok := sys.Descriptor().On(node); !ok || r.Learner {
			effects.send(node, wire.Message{Request: &wire.Request{Maintenance: wire.Maintenance{
				Map: &wire.MapRequest{Known: version, Announce: true},
			}}})
		}
	}
}

// poll regularly asks the system shard's leader for its state and for a newer map, if
// this node has no replica of that shard, or an absent one.
func (o *systemMonitor) poll(now wire.Instant) {
	sys := o.replicas.byShard[kv.SystemShard]
	if !o.isServedHere() || sys != nil && !sys.Members().IsAbsent() {
		return
	}
	if now >= o.mapAt {
		if o.mapAt != 0 {
			o.calls.rpc.RefreshMap(now)
		}
		o.mapAt = now + mapPause
	}
	if o.asking || now < o.askAt {
		return
	}
	o.asking = true
	deadline := now + o.calls.cfg.Timing.Of(systemLeaderTimeout)
	req := Request{Alarm: &wire.Alarm{Op: wire.AlarmList}, Deadline: deadline}
	o.calls.submitOwn(now, kv.SystemShard, req, func(now wire.Instant, _ Reply) {
		o.asking, o.askAt = false, now+systemPollPause // calls.alarmDone has called hear
	})
}
