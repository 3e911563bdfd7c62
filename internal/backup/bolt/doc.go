// Package bolt reads and writes the files of bbolt, the database that etcd keeps its data
// in.
//
// It owns the pages of such a file, and knows nothing of what etcd stores there. bbolt
// itself maps the file into memory and trusts it: a damaged or truncated one ends the
// process. A File reads page by page and checks each, and a Writer writes a whole database
// from its first page to its last, so both take little memory however large the file is.
//
//	meta 0 │ meta 1 │ leaves and branches of the buckets … │ free list │ root
//	   └────────┴── both name the root, which names the buckets
//
// Invariants:
//
//  1. A File returns keys in ascending order, or an error that wraps kv.ErrCorrupt.
//  2. What a Writer has written is a database only once Close has returned without an
//     error: the first two pages are written last.
//  3. Each branch that a Writer writes has two children or more.
package bolt
