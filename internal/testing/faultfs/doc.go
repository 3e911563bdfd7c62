// Package faultfs is a file system with faults on demand: it delays operations on
// chosen files, makes them fail, and flips bits of the data read or written.
//
//	raftlog, engine ── vfs.FS ──▶ faultfs.FS ──▶ the disk, or memory
//	                                  ▲
//	                   a test ── Inject, Lift
//
// It stands between the storage and a real or simulated disk, in tests and in processes
// that tests start. The product does not contain it. PageCache is a disk for tests of
// failed syncs.
//
//  1. Faults are injected and lifted at any time, from any goroutine. An operation that
//     begins after Inject has returned has the fault, and one that begins after Lift
//     has returned does not.
//  2. A delay holds up only the operations that it hits; lifting the fault ends it.
//  3. An operation that fails is not executed at all.
//  4. A Fault is plain data, so that it can be sent to another process (encoding/json).
package faultfs
