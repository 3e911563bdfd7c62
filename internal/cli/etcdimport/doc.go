// Package etcdimport moves the keys of a file, of a running etcd, or of any server with its API,
// into a kv.Store: first the keys at one revision, with their leases, and then all later
// changes, until clients cut over.
//
// It owns the order of these steps, and the state in the target with which an import is
// resumed. It owns neither connection: the command line opens both.
//
//	etcd ── scan at R ──┐                       ┌── copy: writes the differences
//	     ── watch R+1 ──┼─> job (one goroutine) ┼── follow: revision by revision
//	     ── leases ─────┴─> copier (another) ───┴── grants, keep-alives
//	                                       mark ─┘
//
// Each tenant of the target that gets keys has its own job and mark.
//
// The mark is the import's checkpoint and fencing token: a key in the target, one per
// prefix, with the source's ID, the progress, and the import that owns it. Every
// transaction that writes an imported key compares the mark's revision, and the mark is
// written in the same transaction or later. Invariants:
//
//  1. The data and the progress are always consistent: an import that is killed resumes
//     where it was, and a request whose answer was lost never takes effect late.
//  2. Of two imports of a prefix, the one that started last continues; the other fails
//     at its next write.
//  3. While following, the target always has the state of the source at some revision:
//     a revision is written in one transaction. Waiting revisions are written together
//     as long as no key is in two of them, so that each version of each key is written
//     once, in order. Only a revision that exceeds the target's limits is split, which
//     is logged.
//  4. While copying, and when missed changes are compacted, keys are compared one by
//     one and the differences written; only the result is a state of the source.
//  5. A lease in the target lives as long as the source has it: the copier keeps it
//     alive. If one expires nevertheless, its keys are deleted, and all keys are
//     compared again.
//  6. The mark exists exactly as long as an import is unfinished.
//  7. No change gets a lower revision in the target than it had in the source. So a watch that
//     moves to the target never waits for a revision that is far ahead.
package etcdimport
