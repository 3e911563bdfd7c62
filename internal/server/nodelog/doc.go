// Package nodelog is the log of a server process as people read it: lines on a
// descriptor which may be full, closed, or read by nobody.
//
// It owns the way of a line from a logger to the descriptor, and no text but the one
// that tells of lines which are missing:
//
//		slog.Logger → limiter → queue → one goroutine → stderr
//		                 ↓         ↓          ↓
//		             repeated     full      failed     counted, and said in the log
//
//	 1. Who logs never waits for who reads, and no failure to write reaches them.
//	 2. What is left out is counted, and the next line that gets through says so.
//	 3. Of each message, by its constant text, a burst is written at once, and then one
//	    line in a while: the latest, with the number of those left out. Debug is exempt:
//	    who asks for it wants it all.
//	 4. While nobody reads, the process can still end: by itself, as Close waits only
//	    while lines get through, and by a panic, whose text goes nowhere then.
//
// Any package may import it; the command line makes the one Log of a process.
package nodelog
