package repair

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Loss says which nodes of a cluster are lost for good.
type Loss struct {
	// Nodes are their names, or else their IDs.
	Nodes []string
	// Shards are the shards to recover. Without any, it is those of which a node has the
	// only replica that is left.
	Shards []kv.ShardID
}

// Orphan is a stopped node's replica of a shard that has lost its majority.
type Orphan struct {
	ShardCopy
	// Others are the names of the other nodes that are left and have a replica of it, or should
	// have one.
	Others []string
	// Moved is true if the map no longer has the shard on this node: the replica may be old.
	Moved bool
	// Chosen is true if this replica is to go on. Obstacle is why it can't, or nil.
	Chosen   bool
	Obstacle error
}

// Survey has all replicas of a stopped node, by what a Loss means for their shards.
type Survey struct {
	Orphans []Orphan
	// Of the node's other replicas, an earlier run has Recovered some without one of the lost
	// nodes. The rest are WithMajority. Both are ascending.
	Recovered, WithMajority []kv.ShardID
}

// FindOrphans finds a stopped node's replicas of shards that have lost their majority. It
// changes nothing.
func FindOrphans(dir string, loss Loss) (survey Survey, err error) {
	err = datadir.ReadStopped(dir, func(d *datadir.Dir, e engine.Reader, logs datadir.Logs) error {
		found, err := findOrphans(&d.Desc, e, logs, loss)
		survey = found.Survey
		return err
	})
	return survey, err
}

// RecoverShards makes each chosen orphan the only replica of its shard, and returns what it
// found. The node stays in its cluster, and other shards keep their data. If it is killed,
// call it again: one flush of the engine changes all shards or none, and an entry that skips
// revisions in the log from before is followed by another. The node may not start until then.
//
// It removes the mark of a Divergence only if it recovers all replicas of the node: any other may
// be the one that contradicts its leader.
func RecoverShards(dir string, loss Loss, opts ...Option) (Survey, error) {
	return RecoverShardsFS(vfs.Default, dir, loss, opts...)
}

// RecoverShardsFS is RecoverShards on any file system.
func RecoverShardsFS(
	files vfs.FS, dir string, loss Loss, opts ...Option,
) (survey Survey, err error) {
	err = datadir.WithLock(files, dir, func(d *datadir.Dir) error {
		survey, err = withCopy(d, opts, func(s stores) (Survey, error) {
			return revive(d, s, loss)
		})
		return recorded(err, d, "recovered the shards that had lost their majority")
	})
	return survey, err
}

// revive changes the contents of the engine and the log, and returns what it found.
func revive(d *datadir.Dir, s stores, loss Loss) (Survey, error) {
	found, err := findOrphans(&d.Desc, s.engine, LogsOf(s.log), loss)
	if err == nil {
		err = RefuseRecovering(s.engine, d.Path, found.Orphans...)
	}
	goesOn := func(o Orphan) bool { return o.Chosen && o.Obstacle == nil }
	if err == nil && slices.ContainsFunc(found.Orphans, goesOn) {
		err = s.keepCopy()
	}
	if err == nil {
		found.floor = floorNow(d)
		err = inOrder(d.LeaveToOperator, func() error { return found.revive(s.engine, s.log) })
	}
	if err == nil && found.areAllChosen() {
		err = d.UnmarkDiverged()
	}
	return found.Survey, err
}

// orphanage is a directory with orphans.
type orphanage struct {
	fullContents
	Survey
	// known is the newest map that the node knows.
	known placement.Map
	names map[kv.NodeID]string
	lost  map[kv.NodeID]bool
	// floor is that of recovery.Skip.
	floor kv.Revision
	// unshared are the shards that have their only replica here, and so need no recovery.
	unshared []replica.Replayed
	// follows has the shards that skip no revisions: see recovery.KeepsRevision.
	follows map[kv.ShardID]bool
	// assigned is recovery.Report.Revision.
	assigned kv.Revision
}

func findOrphans(
	desc *datadir.Description, e engine.Reader, logs datadir.Logs, loss Loss,
) (o orphanage, err error) {
	if isRecovering(desc, e, logs) {
		return o, kv.Invalid("data: the recovery of %s as a cluster of its own is not finished; "+
			"run it again, without --lost", desc.Name)
	}
	if o.fullContents, err = readCopies(desc, e, logs); err != nil {
		return o, err
	}
	if o.known, err = NewestMap(e); err != nil {
		return o, err
	}
	o.Shards = slices.DeleteFunc(o.Shards, func(s ShardCopy) bool {
		return o.known.HasRemoved(s.ID)
	})
	o.names = nodeNames(desc, &o.known)
	if o.lost, err = o.lostNodes(loss.Nodes); err != nil {
		return o, err
	}
	recovered, err := o.recoveredBefore(e)
	if err != nil {
		return o, err
	}
	replayed, err := report(desc, e, logs)
	if err != nil {
		return o, err
	}
	o.markUnfilled(replayed)
	o.follows, o.assigned = replayed.Following(), replayed.Revision
	for _, s := range o.Shards {
		s.Tenant = o.known.TenantName(s.ID)
		d := o.described[s.ID]
		orphan, ok := o.orphanOf(s, d)
		ok = ok || orphan.Others != nil && !recovered[s.ID] && o.hasMissedMoveToLost(d)
		switch {
		case !ok && recovered[s.ID]:
			o.Recovered = append(o.Recovered, s.ID)
			continue
		case !ok:
			o.WithMajority = append(o.WithMajority, s.ID)
			continue
		}
		orphan.Chosen = slices.Contains(loss.Shards, s.ID) ||
			loss.Shards == nil && orphan.Others == nil && !orphan.Moved && !s.Incomplete
		orphan.Obstacle = replica.CheckRevival(d, &o.known)
		o.Orphans = append(o.Orphans, orphan)
	}
	for _, id := range loss.Shards {
		if !slices.ContainsFunc(o.Orphans, func(s Orphan) bool { return s.ID == id }) {
			return o, kv.Invalid("shard %d has a majority without the lost nodes, or %s has no "+
				"copy of it", uint32(id), o.Name)
		}
	}
	o.unshared = slices.DeleteFunc(slices.Clone(replayed.Replicas), func(r replica.Replayed) bool {
		isOrphan := func(s Orphan) bool { return s.ID == r.Shard }
		return len(r.Replicas) != 1 || r.Replicas[0].ID != r.ID || r.Unborn ||
			slices.ContainsFunc(o.Orphans, isOrphan)
	})
	return o, cmp.Or(o.checkLogs(replayed), o.checkFollowing(replayed))
}

// checkFollowing refuses to go on with a shard that follows, unless the system shard does so too.
// Other nodes may have a promotion that the replica has missed, after which it would repeat
// revisions. If they have none, skipping revisions would part it from its source.
func (o *orphanage) checkFollowing(r *recovery.Report) error {
	chosen := map[kv.ShardID]bool{}
	for _, s := range o.Orphans {
		if s.Chosen {
			chosen[s.ID] = true
		}
	}
	if len(chosen) == 0 || chosen[kv.SystemShard] {
		return nil
	}
	for _, rep := range r.Replicas {
		isSame := func(u replica.Replayed) bool { return u.Shard == rep.Shard }
		if rep.Follows && (chosen[rep.Shard] || slices.ContainsFunc(o.unshared, isSame)) {
			return kv.Invalid("nothing was changed: shard %d follows another cluster, and may "+
				"have missed a promotion; recover it together with shard 0, or use a plan, as "+
				"miruvor recover --help describes", uint32(rep.Shard))
		}
	}
	return nil
}

// checkLogs refuses a node whose logs hold a change that only a plan can finish or undo. That goes
// for shards with a majority too.
func (o *orphanage) checkLogs(r *recovery.Report) error {
	m := r.NewerMap(&o.known)
	mayLoseMaps := o.lacksMajority(m.System.Nodes) || o.lacksMajority(o.known.System.Nodes)
	for _, rep := range r.Replicas {
		keepsMajority := slices.Contains(o.WithMajority, rep.Shard)
		if keepsMajority { // nothing undoes its split
			rep.Split = rep.Prepared
		}
		var change string
		switch {
		case keepsMajority && o.lacksMajority(rep.VotingNodes()):
			change = "a change of voters that ends its majority"
		case !mayLoseMaps:
			continue
		case m.HasMissed(&rep.Descriptor):
			change = "a split or a merge that this node's shard map lacks"
		case !rep.Shard.IsSystem() && rep.Fence > m.Version():
			change = "a change of tenants that this node's shard map lacks"
		default:
			continue
		}
		return kv.Invalid("nothing was changed: shard %d has %s; use a plan, as miruvor recover "+
			"--help describes", uint32(rep.Shard), change)
	}
	return nil
}

// markUnfilled marks the replicas that lack the first keys of their tenants as incomplete.
func (o *orphanage) markUnfilled(r *recovery.Report) {
	unfilled := map[kv.ShardID]bool{}
	for _, rep := range r.Replicas {
		s := cmp.Or(o.known.Shard(rep.Shard), cmp.Or(r.Logged, &o.known).Shard(rep.Shard))
		unfilled[rep.Shard] = rep.Shard.IsTenant() &&
			(s == nil && rep.Fence == 0 || s != nil && recovery.IsUnfilled(s.Tenant, &rep))
	}
	for i, s := range o.Shards {
		o.Shards[i].Incomplete = s.Incomplete || unfilled[s.ID]
	}
}

// recoveredBefore returns the shards that went on here without one of the lost nodes.
func (o *orphanage) recoveredBefore(e engine.Reader) (map[kv.ShardID]bool, error) {
	marks, err := member.LoadLost(e)
	shards := map[kv.ShardID]bool{}
	for node := range o.lost {
		for shard := range marks.Without(node).All() {
			shards[shard] = true
		}
	}
	return shards, err
}

// areAllChosen reports whether each replica of the node is a chosen orphan.
func (o *orphanage) areAllChosen() bool {
	return len(o.Orphans) > 0 && len(o.Orphans) == len(o.Shards) &&
		!slices.ContainsFunc(o.Orphans, func(s Orphan) bool { return !s.Chosen })
}

// lostNodes returns the IDs of the nodes with some names.
func (o *orphanage) lostNodes(names []string) (map[kv.NodeID]bool, error) {
	lost := map[kv.NodeID]bool{}
	for _, name := range names {
		id := kv.NodeID(0)
		for other, known := range o.names {
			if known == name || id == 0 && strconv.FormatUint(uint64(other), 10) == name {
				id = other
			}
		}
		switch id {
		case 0:
			return nil, kv.Invalid("the cluster has no node %q", name)
		case o.id.Node:
			return nil, kv.Invalid("%s is not lost: this is its directory", name)
		}
		lost[id] = true
	}
	return lost, nil
}

// orphanOf reports whether a shard has no majority without the lost nodes, as far as a replica
// knows. It may have missed changes of members, even its own removal. So the nodes that the
// map has for the shard count as others too.
func (o *orphanage) orphanOf(s ShardCopy, d *placement.Descriptor) (Orphan, bool) {
	orphan, holders, voters := Orphan{ShardCopy: s, Moved: s.Removed}, slices.Clone(d.Nodes), 0
	for _, rep := range d.Replicas {
		if holders = append(holders, rep.Node); o.isLeft(rep.Node) && !rep.Learner {
			voters++
		}
	}
	if mapped := o.known.Shard(s.ID); mapped != nil && mapped.Nodes != nil {
		holders = append(holders, mapped.Nodes...)
		orphan.Moved = s.Removed || !slices.Contains(mapped.Nodes, o.id.Node)
	}
	slices.Sort(holders)
	for _, id := range slices.Compact(holders) {
		if o.isLeft(id) && id != o.id.Node {
			orphan.Others = append(orphan.Others, kv.NodeName(id, o.names[id]))
		}
	}
	return orphan, !verdict.IsMajority(voters, d.Voters())
}

// hasMissedMoveToLost reports whether the map has a shard on nodes without a majority, and a
// replica does not know of that move. If it knows, the move may be under way, and the former nodes
// may still have a leader: a recovery would make a second one.
func (o *orphanage) hasMissedMoveToLost(d *placement.Descriptor) bool {
	mapped := o.known.Shard(d.Shard)
	if mapped == nil || len(mapped.Nodes) == 0 {
		return false
	}
	missed := o.known.Version() > d.MapVersion && !slices.Equal(mapped.Nodes, d.Nodes)
	return o.lacksMajority(mapped.Nodes) && missed
}

func (o *orphanage) lacksMajority(nodes []kv.NodeID) bool {
	return !verdict.HasMajority(nodes, o.isLeft)
}

func (o *orphanage) isLeft(id kv.NodeID) bool { return !o.lost[id] && !o.known.IsGone(id) }

// changesUnseen is more than the number of changes of members that a replica may have missed, and
// less than replica.Revive skips.
const changesUnseen = 1 << 19

// revive makes the chosen orphans the only replicas of their shards. If there are any, the node
// refuses the directories of the lost nodes from then on.
func (o *orphanage) revive(e engine.Engine, log *raftlog.Log) error {
	suspended, err := recovery.IsSuspended(e)
	if err == nil {
		err = o.repairLogs(e, log)
	}
	if err != nil {
		return err
	}
	b := e.NewBatch()
	var recovered member.Recovered
	for _, s := range o.Orphans {
		if !s.Chosen {
			continue
		}
		err := s.Obstacle
		if err == nil && s.Others != nil {
			err = replica.CheckNoSplit(e, log, s.ID)
		}
		if err == nil {
			err = replica.Revive(b, e, log, s.ID, o.id.Node, &o.known)
		}
		if err != nil {
			return errors.Join(fmt.Errorf("shard %d can't be recovered here, and so none was: %w; "+
				"use a plan, as miruvor recover --help describes",
				uint32(s.ID), err), b.Close())
		}
		recovered = recovered.With(s.ID, o.described[s.ID].MemberEpoch+changesUnseen)
	}
	if !b.Empty() || suspended { // the node does not wait for the maps of lost nodes
		err := member.MarkLost(b, e, slices.Collect(maps.Keys(o.lost)), recovered)
		// Without the log's notes, the node goes on even if it is an old copy.
		if err := errors.Join(err, log.RemoveNotes(), o.markRecovering(e, b)); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	for _, s := range o.Orphans { // last, since these write to the log
		var err error
		switch {
		case !s.Chosen:
		case s.ID == kv.SystemShard:
			err = o.reviveSystem(b, e, log)
		case o.follows[s.ID]:
		case replica.CheckNoSplit(e, log, s.ID) == nil: // after a split the oracle numbers writes
			err = errors.Join(o.skipShard(e, log, s.ID, s.Revision), log.Sync())
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	if recovered != "" {
		if err := o.skipUnshared(e, log); err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return inOrder(b.Commit, e.Flush)
}

// skipUnshared has the shards with no other replica skip revisions, as the recovered ones do. If
// the directory is an older copy, no other node has their later ones.
func (o *orphanage) skipUnshared(e engine.Reader, log *raftlog.Log) error {
	for _, r := range o.unshared {
		var err error
		switch {
		case o.follows[r.Shard]:
		case r.Shard == kv.SystemShard:
			err = o.skipOracle(e, log)
		case replica.CheckNoSplit(e, log, r.Shard) == nil:
			err = o.skipShard(e, log, r.Shard, r.Revision)
		}
		if err != nil {
			return err
		}
	}
	return log.Sync()
}

// skipShard keeps a shard whose replica is at last from assigning revisions again.
func (o *orphanage) skipShard(
	e engine.Reader, log *raftlog.Log, shard kv.ShardID, last kv.Revision,
) error {
	if !shard.IsTenant() {
		last = max(last, o.assigned)
	}
	return replica.SkipRevisions(e, log, shard, recovery.Skip(last, o.floor))
}

// skipOracle keeps the system shard from assigning revisions again.
func (o *orphanage) skipOracle(e engine.Reader, log *raftlog.Log) error {
	last, err := o.lastRevision(e, log)
	if err != nil {
		return err
	}
	return errors.Join(replica.AppendOracleMark(log, recovery.Skip(last, o.floor)), log.Sync())
}

// reviveSystem keeps the system shard from assigning revisions again, and from going back
// to a map that is older than any survivor's.
func (o *orphanage) reviveSystem(b engine.Batch, e engine.Reader, log *raftlog.Log) error {
	return errors.Join(o.skipOracle(e, log), placement.ReplaceMap(b, o.known),
		recovery.Suspend(b, e))
}

// Resume ends a recovery of the system shard by RecoverShards, as the node starts. newest is the
// newest map of all survivors. It returns recovery.Warnings.
func Resume(
	d *datadir.Dir, e engine.Engine, log *raftlog.Log, newest *placement.Map,
) ([]string, error) {
	r, err := report(&d.Desc, e, LogsOf(log))
	if err != nil {
		return nil, err
	}
	m, warnings, err := recovery.ResumedMap(r, newest)
	if err == nil {
		err = d.RaiseFormat(formatFor(&m))
	}
	if err != nil {
		return nil, err
	}
	return warnings, recovery.Resume(e, log, &m, floorNow(d))
}

// repairLogs makes the logs of the replicas fit the engine.
func (r *fullContents) repairLogs(e engine.Reader, log *raftlog.Log) error {
	for _, s := range r.Shards {
		if err := replica.RepairLog(e, log, s.ID); err != nil {
			return err
		}
	}
	return nil
}

// lastRevision returns the highest revision of the default tenant that the node knows.
func (r *fullContents) lastRevision(e engine.Reader, log *raftlog.Log) (kv.Revision, error) {
	last, err := replica.LastAssigned(e, log.Group(kv.SystemShard))
	for _, s := range r.Shards {
		if !s.ID.IsTenant() {
			last = max(last, s.Revision)
		}
	}
	return last, err
}

// markRecovering records durably that the recovery of the chosen orphans that assign revisions has
// begun, and writes into last that it has ended. In between these get entries that no leader has
// made. The former group may have others with the same term and index, so the node must not start
// as a member of that.
func (o *orphanage) markRecovering(e engine.Engine, last engine.Batch) error {
	b := e.NewBatch()
	for _, s := range o.Orphans {
		if !s.Chosen {
			continue
		}
		d, _, err := replica.Stored(e, s.ID)
		if err == nil && (s.ID == kv.SystemShard || replica.HasOwnRevisions(&d)) {
			key := keyspace.NodeShardKey(keyspace.KindRecovering, s.ID)
			err = errors.Join(b.Set(key, nil), last.Delete(key))
		}
		if err != nil {
			return errors.Join(err, b.Close())
		}
	}
	return inOrder(b.Commit, e.Flush)
}

// RefuseRecovering refuses a directory in which the recovery of a shard has begun and not ended,
// unless that is a chosen one of orphans.
func RefuseRecovering(e engine.Reader, dir string, orphans ...Orphan) error {
	unfinished, err := recovery.Unfinished(e)
	if slices.Contains(unfinished, member.AllShards) {
		return kv.Invalid("data: the recovery of %s was not finished; run miruvor recover apply "+
			"again", dir)
	}
	for _, id := range unfinished {
		if !slices.ContainsFunc(orphans, func(s Orphan) bool { return s.ID == id && s.Chosen }) {
			return kv.Invalid("data: the recovery of shard %d in %s was not finished; run miruvor "+
				"recover again, with the same --lost and --shard. If the lost nodes are back, or "+
				"another node has recovered that shard, run miruvor rebuild %[2]s instead",
				uint32(id), dir)
		}
	}
	return err
}
