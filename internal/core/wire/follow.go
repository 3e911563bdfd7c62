package wire

import "github.com/miruvor/miruvor/internal/kv"

// Mode says who may write to a cluster. The numbers never change.
type Mode uint8

// The modes. Leases expire, and shards split, only in ModePrimary.
const (
	// ModePrimary: clients write.
	ModePrimary Mode = iota
	// ModeDraining precedes ModeFenced. No lease is granted, renewed or revoked, but keys are
	// still written, so that revocations that have begun can finish.
	ModeDraining
	// ModeFenced: nobody writes.
	ModeFenced
	// ModeCopying: a snapshot of another cluster is replayed. Setting it deletes all keys.
	ModeCopying
	// ModeFollowing: the changes of another cluster are replayed.
	ModeFollowing
)

// TakesWrites reports whether transactions get revisions.
func (m Mode) TakesWrites() bool { return m <= ModeDraining }

// Replays reports whether revisions come from another cluster.
func (m Mode) Replays() bool { return m >= ModeCopying }

// ModeState is a cluster's mode. Its zero value is that of a cluster that never had another.
type ModeState struct {
	Mode Mode
	// Epoch grows by one with each change. It is the fencing token of replays.
	Epoch uint64
	// Data belongs to package follow.
	Data []byte
}

// FollowOp is an operation of Follow.
type FollowOp uint8

// The operations. None fails for a wrong epoch or position: it then changes nothing, which the
// response shows. So all may be repeated.
const (
	// FollowGet reads the system shard's mode, linearizably.
	FollowGet FollowOp = iota
	// FollowSet sets the system shard's mode, if its epoch is the next one.
	FollowSet
	// FollowPush passes a mode that is set to the shard that assigns revisions, unless that has a
	// later one. The next operations go to that shard too.
	FollowPush
	// FollowReplay applies Changes and raises the revision to Through, if the shard is at Epoch
	// and at the revision After.
	FollowReplay
	// FollowAwait waits until the leader has applied the revision Through, or no longer replays.
	FollowAwait
	// FollowAwaitEpoch waits until the nearest replica has applied Epoch.
	FollowAwaitEpoch
	// FollowStage stores Data beside the keys, under the number Part, if the shard is at Epoch. The
	// next epoch drops all parts, unless it is one of copying or a revision is half replayed.
	FollowStage
	// FollowGetStaged returns a Part as Data, which is empty if there is none.
	FollowGetStaged
)

// Follow is a request about the cluster's mode, or with changes of another cluster.
type Follow struct {
	Op FollowOp
	ModeState
	After, Through kv.Revision
	// Changes are encoded by replica.AppendChange. One above Through is a part of its revision,
	// and stays invisible until a later request completes that.
	Changes []byte
	Part    uint64
}

// Stores reports whether the request has keys for the shard to store.
func (q *Follow) Stores() bool { return len(q.Changes) > 0 || q.Op == FollowStage }

// Followed answers Follow with the shard's state after the request.
type Followed struct {
	ModeState
	Revision kv.Revision
	// Partial means that the shard has a part of the next revision.
	Partial bool
}

// Followed is encoded as a Follow, with its revision in Through, and Part 1 if it is partial.
const (
	followOp      = 1<<2 | kindUint
	followMode    = 2<<2 | kindUint
	followEpoch   = 3<<2 | kindUint
	followData    = 4<<2 | kindBytes
	followAfter   = 5<<2 | kindUint
	followThrough = 6<<2 | kindUint
	followChanges = 7<<2 | kindBytes
	followPart    = 8<<2 | kindUint
)

func appendFollow(buf []byte, q *Follow) []byte {
	buf = appendUint(buf, followOp, uint64(q.Op))
	buf = appendUint(buf, followMode, uint64(q.Mode))
	buf = appendUint(buf, followEpoch, q.Epoch)
	buf = appendBytes(buf, followData, q.Data)
	buf = appendUint(buf, followAfter, uint64(q.After))
	buf = appendUint(buf, followThrough, uint64(q.Through))
	buf = appendBytes(buf, followChanges, q.Changes)
	buf = appendUint(buf, followPart, q.Part)
	return appendEnd(buf)
}

func (r *reader) follow() *Follow {
	out := new(Follow)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case followOp:
			out.Op = FollowOp(r.uintMax(uint64(FollowGetStaged)))
		case followMode:
			out.Mode = Mode(r.uintMax(uint64(ModeFollowing)))
		case followEpoch:
			out.Epoch = r.uint()
		case followData:
			out.Data = r.bytes()
		case followAfter:
			out.After = kv.Revision(r.uint())
		case followThrough:
			out.Through = kv.Revision(r.uint())
		case followChanges:
			out.Changes = r.bytes()
		case followPart:
			out.Part = r.uint()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendFollowed(buf []byte, p *Followed) []byte {
	q := Follow{ModeState: p.ModeState, Through: p.Revision}
	if p.Partial {
		q.Part = 1
	}
	return appendFollow(buf, &q)
}

func (r *reader) followed() *Followed {
	q := r.follow()
	return &Followed{ModeState: q.ModeState, Revision: q.Through, Partial: q.Part > 0}
}
