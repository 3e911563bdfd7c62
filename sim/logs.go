package sim

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

const (
	// segmentsMax is how many small segments a log may have that is mostly garbage: it
	// rewrites only beyond some number, and frees segments only when the last one is
	// full.
	segmentsMax = 10
	// logWrites is a number of writes that fills many of the smallest segments.
	logWrites = 512
	// rewriteWrites is a number of writes that lets a rewrite end. Until then the log has both
	// copies of the moved records.
	rewriteWrites = 64
)

// checkLogs checks that logs drop their garbage: as one group goes on writing, the log
// moves the other groups' records out of old segments, and deletes these. A short run
// only fills the smallest segments.
func (c *finalChecks) checkLogs() error {
	for _, id := range c.order {
		if err := c.checkLog(c.nodes[id]); err != nil {
			return fmt.Errorf("%v: %w", id, err)
		}
	}
	return nil
}

func (c *finalChecks) checkLog(n *node) error {
	if n.log.Metrics()["rewritten_bytes_total"] > 0 {
		c.probe.reached(SegmentMoved)
	}
	var writer raftlog.Record
	for _, s := range c.allShards() {
		if n.threadOf(s.ID).worker.Replica(s.ID) != nil {
			writer = raftlog.Record{Shard: s.ID, Hard: n.log.Group(s.ID).HardState()}
		}
	}
	if writer.Hard == nil || c.cfg.Sizes.Segment > segmentSmallest {
		return nil
	}
	for written := 1; ; written++ {
		if err := n.log.Append([]raftlog.Record{writer}); err != nil {
			return err
		}
		if written < logWrites {
			continue
		}
		// It rewrites segments whose written part is more than half garbage.
		m := n.log.Metrics()
		if m["segments"] <= segmentsMax || 3*m["live_bytes"] >= m["disk_bytes"] {
			return nil
		}
		if written == logWrites+rewriteWrites {
			return fmt.Errorf("its log keeps %v segments, %v bytes, of which %v are of use",
				m["segments"], m["disk_bytes"], m["live_bytes"])
		}
	}
}
