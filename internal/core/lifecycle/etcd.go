package lifecycle

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// ErrEtcdData is the result of a question to an etcd, or to a process that takes its data over.
var ErrEtcdData = errors.New("it has data of etcd")

// hidesEtcdData reports whether the node would found an empty cluster beside a member with data.
func (m *Machine) hidesEtcdData() bool {
	return !m.isRestored() && slices.ContainsFunc(m.contacts, func(c *contact) bool {
		return errors.Is(c.err, ErrEtcdData)
	})
}

// EtcdID is etcd's ID of a cluster or a member.
type EtcdID uint64

// EtcdPosition says how new the data of a member is.
type EtcdPosition struct {
	// Term and Index are those of the last entry in its log.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	// Revision and RestoredAt, in Unix nanoseconds, are 0 once etcd has run on the data. They tell
	// restored snapshots apart, which all have the same log.
	Revision   kv.Revision `json:"revision,omitempty"`
	RestoredAt int64       `json:"restored_at,omitempty"`
}

func (p EtcdPosition) compare(other EtcdPosition) int {
	return cmp.Or(cmp.Compare(p.Term, other.Term), cmp.Compare(p.Index, other.Index),
		cmp.Compare(p.Revision, other.Revision))
}

// EtcdMember is a member of an etcd cluster.
type EtcdMember struct {
	ID EtcdID `json:"id"`
	// Name is "" if it is not known.
	Name    string `json:"name"`
	Peer    string `json:"peer"`
	Learner bool   `json:"learner,omitempty"`
	// Position is zero unless the member itself has told it.
	Position EtcdPosition `json:"position,omitzero"`
}

// String names the member and its address.
func (m EtcdMember) String() string {
	return cmp.Or(m.Name, fmt.Sprintf("member %x", uint64(m.ID))) + " at " + m.Peer
}

// compare orders all members of a cluster.
func (m EtcdMember) compare(other EtcdMember) int {
	return cmp.Or(m.Position.compare(other.Position), cmp.Compare(m.ID, other.ID))
}

func (m EtcdMember) isNewer(other EtcdMember) bool { return m.compare(other) > 0 }

// EtcdState describes a data directory of etcd.
type EtcdState struct {
	Cluster EtcdID     `json:"cluster"`
	Self    EtcdMember `json:"self"`
	// Members are those at the end of its log. They lack Self if that lags, or was removed.
	Members []EtcdMember `json:"members"`
	// Data is nil in a question, and from a member whose release compares no data.
	Data *EtcdData `json:"data,omitempty"`
}

// isFellow reports whether two members have logs that can be compared. A restore keeps the IDs of
// cluster and members, but begins a new log.
func (s *EtcdState) isFellow(other *EtcdState) bool {
	return s.Cluster == other.Cluster && s.Self.ID != other.Self.ID &&
		s.isRestored() == other.isRestored()
}

// Takeover is the decision of a source.
type Takeover struct {
	Cluster EtcdID `json:"cluster"`
	Source  EtcdID `json:"source"`
	// Members has the position of each voter that had answered.
	Members []EtcdMember `json:"members"`
	// Compared is false if a release has decided that looks at neither data nor alarms.
	Compared bool `json:"compared,omitempty"`
	// Findings are for the log of each member.
	Findings []string `json:"findings,omitempty"`
}

// Member returns the member with an ID.
func (t *Takeover) Member(id EtcdID) (m EtcdMember, ok bool) {
	for _, m := range t.Members {
		if m.ID == id {
			return m, true
		}
	}
	return m, false
}

// EtcdAnswer is what an address has answered. It has at most one of State, Takeover and Err.
type EtcdAnswer struct {
	// State is from a process that has not decided.
	State *EtcdState `json:"state,omitempty"`
	// Takeover is from a node that has restored the source's data. Founded is true once a node's
	// cluster exists, and LearnersAdded once the learners can join it.
	Takeover      *Takeover `json:"takeover,omitempty"`
	Founded       bool      `json:"founded,omitempty"`
	LearnersAdded bool      `json:"learners_added,omitempty"`
	Err           error     `json:"-"`
	// RunsEtcd is true if Err says that etcd has answered.
	RunsEtcd bool `json:"-"`
	// FailsTLS is true if Err says that the member runs, but TLS with it fails.
	FailsTLS bool `json:"-"`
}
