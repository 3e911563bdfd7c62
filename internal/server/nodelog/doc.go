// Package nodelog provides non-blocking, rate-limited logging to a file descriptor that
// may be full, closed or unread.
//
// It carries lines from a logger to the descriptor. Its only message of its own is the
// one about dropped lines:
//
//	slog.Logger → limiter → queue → one goroutine → stderr
//	                 ↓         ↓          ↓
//	             repeated     full      failed     counted, and said in the log
//
// Invariants:
//
//  1. Logging never blocks on the reader, and write errors never reach the caller.
//  2. Dropped lines are counted, and the next line written reports them.
//  3. Each message text has its own token bucket. After a burst, only the newest line of
//     each interval is written, with the number suppressed. Debug lines are exempt.
//  4. A stalled reader can't keep the process from exiting: Close waits only while it
//     makes progress, and the output of a panic is discarded.
//
// Any package may import it; the command line makes the one Log of a process.
package nodelog
