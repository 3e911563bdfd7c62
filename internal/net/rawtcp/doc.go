// Package rawtcp reads and writes TCP connections by raw system calls, on Linux.
//
// Go's sockets never block, but each ordinary system call wakes the runtime's monitor thread, which
// may then hand the caller's processor to yet another thread. A raw call does neither. Waiting,
// deadlines and closing are still left to package net (decision 45).
//
// The race detector learns from ordinary calls that a write comes before its read. So builds with
// the detector keep them, as other systems do.
package rawtcp
