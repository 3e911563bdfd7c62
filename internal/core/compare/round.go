package compare

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Answer is what a replica has said about a part.
type Answer struct {
	Node    kv.NodeID
	Replica kv.ReplicaID
	Learner bool
	State   State
	Digest  Digest
}

// State says whether an Answer has a digest, or why not.
type State uint8

const (
	// Silent replicas have not answered.
	Silent State = iota
	// Hashed ones have sent their digest.
	Hashed
	// Refused means that the replica could not read the part at that index. It may at the next.
	Refused
	// Quarantined ones are known to differ.
	Quarantined
)

// Step is what a leader does after a part.
type Step uint8

const (
	// Continue with the part at Round.Position, which may be the same again.
	Continue Step = iota
	// Wait for a moment, then continue.
	Wait
	// End means that the round is over.
	End
)

const (
	// refusalsMax is how often a part is repeated for a replica that refuses it.
	refusalsMax = 3
	// disputesMax is how often a part is repeated for a missing voter that could decide it.
	disputesMax = 10
)

// Round is a leader's progress through a shard.
type Round struct {
	// Position is where the next part begins.
	Position string
	// Began is 0 if another leader began the round.
	Began wire.Instant
	// Revision is the shard's at the first part. Later history is left to the next round.
	Revision kv.Revision
	// Parts counts those that are done.
	Parts int
	// Missed has the nodes that left out a part. Disputed has those that took part in one without
	// a majority, and Differ those that are quarantined.
	Missed, Disputed, Differ []kv.NodeID

	// suspects differed in the last try of this part.
	suspects           []kv.ReplicaID
	refusals, disputes int
}

// Judge takes an answer for each replica of the shard, the leader's first. It returns the next
// step, and the replicas that differ. Their part is repeated until they are quarantined.
func (r *Round) Judge(answers []Answer) (_ Step, differ []Answer) {
	suspects := r.suspects
	r.suspects = nil
	if answers[0].State != Hashed {
		return Wait, nil
	}
	digest, decided := majority(answers)
	for _, a := range answers {
		if a.State == Hashed && a.Digest != digest {
			if r.suspects = append(r.suspects, a.Replica); slices.Contains(suspects, a.Replica) {
				differ = append(differ, a)
			}
		}
	}
	switch {
	case !decided:
		return r.dispute(answers, len(differ) > 0), nil
	case len(differ) > 0:
		return Wait, differ
	case len(r.suspects) > 0:
		return Continue, nil
	case r.refusals < refusalsMax && slices.ContainsFunc(answers, r.newlyRefused):
		r.refusals++
		return Wait, nil
	}
	return r.advance(answers), nil
}

// HasSuspects reports whether the digests of the last try differed.
func (r *Round) HasSuspects() bool { return len(r.suspects) > 0 }

func (r *Round) newlyRefused(a Answer) bool {
	return a.State == Refused && !slices.Contains(r.Missed, a.Node)
}

// majority returns the digest of a majority of all voters. Without one it returns the leader's.
func majority(answers []Answer) (_ Digest, ok bool) {
	votes, voters := map[Digest]int{}, 0
	for _, a := range answers {
		if a.Learner {
			continue
		}
		if voters++; a.State == Hashed {
			votes[a.Digest]++
		}
	}
	for _, a := range answers {
		// A single voter is no more likely to be right than its learner.
		if votes[a.Digest] > max(voters/2, 1) {
			return a.Digest, true
		}
	}
	return answers[0].Digest, false
}

// dispute handles a part without a majority.
func (r *Round) dispute(answers []Answer, confirmed bool) Step {
	incomplete := slices.ContainsFunc(answers, func(a Answer) bool {
		return !a.Learner && (a.State == Silent || a.State == Refused)
	})
	if len(r.suspects) == 0 && !slices.ContainsFunc(answers[1:], isVoter) {
		return r.advance(answers)
	}
	if !confirmed {
		return Wait
	}
	if r.disputes++; incomplete && r.disputes < disputesMax {
		return Wait
	}
	for _, a := range answers {
		if a.State == Hashed {
			r.Disputed = with(r.Disputed, a.Node)
		}
	}
	return r.advance(answers)
}

func isVoter(a Answer) bool { return !a.Learner }

func (r *Round) advance(answers []Answer) Step {
	for _, a := range answers {
		if a.State == Silent || a.State == Refused {
			r.Missed = with(r.Missed, a.Node)
		} else if a.State == Quarantined {
			r.Differ = with(r.Differ, a.Node)
		}
	}
	r.Position = r.skipNewHistory(answers[0].Digest.Next)
	r.suspects, r.refusals, r.disputes = nil, 0, 0
	if r.Parts++; r.Position == "" {
		return End
	}
	return Continue
}

// skipNewHistory keeps the round from following the history for as long as that grows.
func (r *Round) skipNewHistory(next string) string {
	shard, rev, _, err := keyspace.ParseHistoryKey([]byte(next))
	if err == nil && rev > r.Revision {
		return string(keyspace.LeaseIndexSpans(shard).Start)
	}
	return next
}

// with adds a node to a sorted list, which others may share.
func with(nodes []kv.NodeID, node kv.NodeID) []kv.NodeID {
	if i, found := slices.BinarySearch(nodes, node); !found {
		return slices.Insert(slices.Clone(nodes), i, node)
	}
	return nodes
}
