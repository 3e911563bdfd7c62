// Package rangestat has the statistics of a shard. An Index counts the live keys of ranges
// without walking them. Traffic counts requests, and finds the key that halves the load.
//
// An Index divides the keys of a shard into blocks of neighbours, and has the number of
// live keys of each, all in memory. Its owner reports every key that is created or
// deleted. The owner reads keys itself where an Index does not suffice: to count the
// part of a block that is in a range, and to divide a block that has grown.
//
//	a       k       p            z     borders
//	├──128──┼──131──┼─────97─────┼ ?   live keys; the last block is not counted yet
//	     [h ·················· r)      a range: Count answers for [k, p)
//
// It also remembers the last creations and deletions, and so can count the live keys at
// recent revisions. An older revision gets an Index of its own: see Past.
//
// Deleted keys are stored until they are compacted, and take as long to skip as live
// ones. So an Index also remembers gaps: ranges with many deleted keys, and no live
// one.
//
// Invariants:
//
//  1. Each block begins where the previous one ends. Together they have the whole range
//     of the shard. Only the last one can be uncounted.
//  2. Count returns exact numbers, or none.
//  3. No key of a gap was live at its revision, or at any revision since.
//
// Both are plain data structures, used by one goroutine.
package rangestat
