// The engine's calls into RocksDB, and RocksDB's into the engine (callbacks.go).
// What has several bytes is a pointer and a length; nobody keeps a pointer of the caller's.
#ifndef MIRUVOR_ROCKSDB_BINDING_H
#define MIRUVOR_ROCKSDB_BINDING_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef struct rocks_db rocks_db;
typedef struct rocks_iter rocks_iter;
typedef struct rocks_table rocks_table;
typedef struct rocks_compaction rocks_compaction;

enum { ROCKS_OK, ROCKS_NOT_FOUND, ROCKS_CORRUPT, ROCKS_MISSING, ROCKS_NO_SPACE, ROCKS_FAILED };

// rocks_result is how a call went. text is the caller's to free, and NULL if it went well.
// size and count are what the call says.
typedef struct {
  int code;
  char* text;
  size_t size, count;
} rocks_result;

typedef struct {
  uint64_t cache_bytes, memtable_bytes, table_bytes;
  int memtables, tables_open, background_jobs, uncompressed, read_only, debug;
  int l0_compact, l0_slow, l0_stop;
  // owner is passed to callbacks; files is 0 for the system's own files.
  uintptr_t owner, files;
} rocks_options;

rocks_result rocks_open(const char* dir, const rocks_options* options, rocks_db** db);
rocks_result rocks_close(rocks_db* db);

// rocks_write applies a batch in RocksDB's encoding, without a log.
rocks_result rocks_write(rocks_db* db, const char* batch, size_t n);
rocks_result rocks_flush(rocks_db* db);

// rocks_manifest says how far the manifest is synced: size bytes of the file number count.
rocks_result rocks_manifest(rocks_db* db);

// rocks_get copies a value to buf if it fits; size is its length. snapshot may be NULL.
rocks_result rocks_get(rocks_db* db, const void* snapshot, int durable, const char* key,
                       size_t n, char* buf, size_t cap);
// rocks_seal begins a new memtable, if about more than so many keys of a range are in memtables.
rocks_result rocks_seal(rocks_db*, const char* start, size_t ns, const char* end, size_t ne,
                        uint64_t keys);
// rocks_seek copies the first pair at or after seek that has its first prefix bytes. size is
// the length of both together, count that of the key.
rocks_result rocks_seek(rocks_db* db, const void* snapshot, const char* seek, size_t n,
                        size_t prefix, int filtered, char* buf, size_t cap);

const void* rocks_snapshot(rocks_db* db);
void rocks_release(rocks_db* db, const void* snapshot);

// A bound of length 0 is none.
rocks_iter* rocks_iter_new(rocks_db* db, const void* snapshot, const char* lower, size_t nl,
                           const char* upper, size_t nu);
void rocks_iter_free(rocks_iter* it);

enum { ROCKS_FIRST, ROCKS_LAST, ROCKS_SEEK_GE, ROCKS_SEEK_LT, ROCKS_NEXT, ROCKS_PREV, ROCKS_STAY };

// rocks_iter_move moves, then copies up to most pairs from there on, each as the lengths of
// key and value (uint32) and their bytes. ROCKS_NEXT and ROCKS_PREV go on behind them, in the
// direction in which they were read. count is how many,
// size their bytes; if there is a pair, but no room for it, count is 0 and size what it needs.
rocks_result rocks_iter_move(rocks_iter* it, int move, int back, const char* key, size_t n,
                             char* buf, size_t cap, size_t most);

// A table is written apart from the engine, in ascending order, and then ingested.
rocks_result rocks_table_new(rocks_db* db, const char* path, rocks_table** table);
rocks_result rocks_table_add(rocks_table* table, const char* key, size_t nk, const char* value,
                             size_t nv);
rocks_result rocks_table_finish(rocks_table* table, const char* start, size_t ns,
                                const char* end, size_t ne);
void rocks_table_free(rocks_table* table);
rocks_result rocks_ingest(rocks_db* db, const char* const* paths, size_t n);

// rocks_number is a property of RocksDB that is a number, 0 if there is none.
uint64_t rocks_number(rocks_db* db, const char* name);
// rocks_limit_cache sets the size of the block cache.
void rocks_limit_cache(rocks_db* db, uint64_t bytes);
// rocks_reads are how often reads found a block in the cache or not, and were spared a table
// by its filter or not, in this order.
void rocks_reads(rocks_db* db, uint64_t counts[4]);
// rocks_span_bytes is about what a span takes on disk.
uint64_t rocks_span_bytes(rocks_db* db, const char* start, size_t ns, const char* end,
                          size_t ne);
// rocks_bounds_bytes returns the size of the first and the last key of all live tables.
uint64_t rocks_bounds_bytes(rocks_db* db);
// rocks_tables lists the live tables in text: a line each of name, size, checksum of the file
// in hexadecimal (- if unknown).
rocks_result rocks_tables(rocks_db* db);
// rocks_check_table verifies the blocks of a table.
rocks_result rocks_check_table(rocks_db* db, const char* path);

// rocks_compact compacts a span until it is done or cancelled.
rocks_compaction* rocks_compaction_new(void);
rocks_result rocks_compact(rocks_db* db, rocks_compaction* c, const char* start, size_t ns,
                           const char* end, size_t ne);
void rocks_compaction_cancel(rocks_compaction* c);
void rocks_compaction_free(rocks_compaction* c);

#ifdef __cplusplus
}
#endif

#endif
