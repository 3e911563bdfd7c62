// Package rocksdb is a storage engine of a real node: engine.Engine on RocksDB, in programs
// built with -tags rocksdb.
//
// It owns RocksDB's tuning, a thin binding in C++ (binding.h: one call for a commit, a read
// or a part of a scan), and the translation of RocksDB's events, errors and metrics. Only
// package storage and tests open it.
//
//	Commit ──▶ memtable ──flush──▶ L0 ──compaction──▶ L6
//	                                ▲                 ▲
//	 large Ingest ── synced tables ─┴─────────────────┘
//
// Invariants:
//
//  1. Everything is in one column family, whose memtables are flushed in the order of the
//     commits, each as a whole, and nothing is written to RocksDB's own log. So a crash
//     leaves a prefix of the commits (docs/decisions/0013).
//  2. What is in tables is durable, and nothing else counts as durable: DurableGet reads
//     them alone, and Flush moves all commits there.
//  3. An ingest is durable after everything committed before it. A small one is a batch and a
//     flush, a large one goes to the tables directly.
//  4. Files in the directory "ingest" belong to no engine state: Open removes what a crash
//     left there.
//  5. An iterator reports every failed read, also one that RocksDB loses (failed_reads.cc).
package rocksdb
