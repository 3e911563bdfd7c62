package etcdclient

import (
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
)

// Sighting is what an endpoint has said on a new connection.
type Sighting struct {
	// Err means that it has not answered.
	Err error
	follow.Head
	Node    uint64
	Members []uint64
	// Conflict is the result of follow.Sample.Conflict.
	Conflict string
}

// Judge judges endpoints as a Client does, for a simulation without gRPC.
type Judge struct{ judge judge }

// NewJudge returns the judge of a number of endpoints.
func NewJudge(endpoints int) *Judge { return &Judge{judge{suspects: make([]bool, endpoints)}} }

// Decide says for each endpoint that has answered why it is not the source, or "". If none is, it
// may find a replacement.
func (j *Judge) Decide(source kv.ClusterID, all []Sighting) (strays []string, _ follow.Head) {
	var found probes
	for _, s := range all {
		found = append(found, &probe{
			err: s.Err, Head: s.Head, node: s.Node, members: s.Members, conflict: s.Conflict,
		})
	}
	v := j.judge.decide(source, found)
	return v.strays, v.replacement
}
