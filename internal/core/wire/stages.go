package wire

import (
	"math"
	"time"
)

// Stage is something that a request spends time on.
type Stage uint8

// The stages. Their numbers are part of the wire format.
const (
	// StageAdmission is the wait for authorization, a limiter or a worker.
	StageAdmission Stage = iota
	// StageLocks is the wait for keys that other transactions hold.
	StageLocks
	// StageLogSync is the wait for the log of the replica that has the request.
	StageLogSync
	// StageQuorum is the wait for other replicas, for a leader or for the system shard.
	StageQuorum
	// StageEngine is the time to read, evaluate and apply.
	StageEngine
	// StageNetwork is the wait for another node, less the time that this node has reported.
	StageNetwork
	// StageSending is the time to encode a response and to pass it to the client.
	StageSending
	stageCount
)

// String returns the name of the stage in logs, JSON and metrics.
func (s Stage) String() string {
	return [stageCount]string{
		"admission", "locks", "log_sync", "quorum", "engine", "network", "sending",
	}[s]
}

// Stages has the time spent in each Stage.
type Stages [stageCount]time.Duration

// Total returns the time in all stages.
func (s *Stages) Total() (total time.Duration) {
	for _, d := range s {
		total += d
	}
	return total
}

// Longest returns the stage with the most time.
func (s *Stages) Longest() (longest Stage) {
	for stage := range stageCount {
		if s[stage] > s[longest] {
			longest = stage
		}
	}
	return longest
}

// stageTag returns the tag of a stage's field.
func stageTag(s Stage) byte { return byte(s+1)<<2 | kindUint }

// appendStages appends whole microseconds, or nothing if there are none.
func appendStages(buf []byte, tag byte, s *Stages) []byte {
	if s[s.Longest()] < time.Microsecond {
		return buf
	}
	buf = append(buf, tag)
	for stage := range stageCount {
		micros := min(max(s[stage].Microseconds(), 0), math.MaxUint32)
		buf = appendUint(buf, stageTag(stage), uint64(micros))
	}
	return appendEnd(buf)
}

func (r *reader) stages(out *Stages) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		if stage := Stage(tag>>2 - 1); stage < stageCount && tag == stageTag(stage) {
			out[stage] = time.Duration(r.uintMax(math.MaxUint32)) * time.Microsecond
		} else {
			r.skip(tag)
		}
	}
}
