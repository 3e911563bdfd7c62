package timing

import "time"

const (
	// distantMin is the round trip from which on latency matters more than the cost of messages.
	distantMin = 10 * time.Millisecond
	// PipelineDepth is the number of batches that a pipeline sends in one round trip.
	PipelineDepth = 10
)

// IsDistant reports whether it pays to send more messages to save a round trip.
func (t *Timers) IsDistant() bool { return t.RoundTrip() >= distantMin }

// PipelineGap returns how soon a batch of requests may follow one that is not answered yet. Between
// near nodes ok is false: the batch waits for that answer, and grows meanwhile.
func (t *Timers) PipelineGap() (gap time.Duration, ok bool) {
	return t.RoundTrip() / PipelineDepth, t.IsDistant()
}
