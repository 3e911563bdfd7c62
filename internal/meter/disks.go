package meter

import (
	"fmt"
	"slices"
	"time"
)

// syncSample has the latency of the log's syncs over a period or less.
type syncSample struct {
	at            time.Time
	mean, longest time.Duration
}

// syncSamplesMax bounds the samples. Each report adds one, so that it is up to date.
const syncSamplesMax = 1000

func (l *slowLog) addSyncs(mean, longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.syncs) > 0 && time.Since(l.syncs[0].at) > WindowMax {
		l.syncs = l.syncs[1:]
	}
	if longest > 0 {
		l.syncs = appendLast(l.syncs, syncSample{time.Now(), mean, longest}, syncSamplesMax)
	}
}

// syncMillis returns the mean of the last samples, and the maximum of all. In a mean of all syncs,
// the many from before a disk became slow would hide the few since.
func (l *slowLog) syncMillis() (mean, longest float64) {
	last := l.syncs[max(len(l.syncs)-3, 0):]
	var sum time.Duration
	for _, s := range last {
		sum += s.mean
	}
	for _, s := range l.syncs {
		longest = max(longest, Millis(s.longest))
	}
	return Millis(sum / time.Duration(max(len(last), 1))), longest
}

// A disk is slow if its syncs take slowSyncMillis, or one has taken stalledSyncMillis. From
// oddSyncMillis on, it is enough that they take oddSyncFactor times as long as on another node.
const (
	slowSyncMillis    = 50
	stalledSyncMillis = 1000
	oddSyncMillis     = 10
	oddSyncFactor     = 5
)

// findSlowDisks needs no slow request: the quorum does not wait for one slow follower.
func (r *SlowReport) findSlowDisks() {
	for i := range r.Nodes {
		n := &r.Nodes[i]
		isOdd := n.SyncMean >= oddSyncMillis && slices.ContainsFunc(r.Nodes, func(o SlowNode) bool {
			return o.SyncMean > 0 && n.SyncMean >= oddSyncFactor*o.SyncMean
		})
		n.SlowDisk = isOdd || n.SyncMean >= slowSyncMillis || n.SyncMax >= stalledSyncMillis
		if n.SlowDisk {
			r.Findings = append(r.Findings, fmt.Sprintf(
				"the disk of %s is slow: a log sync takes %.0f ms, and up to %.0f ms",
				n.Name, n.SyncMean, n.SyncMax))
		}
	}
}
