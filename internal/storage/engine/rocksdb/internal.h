// What the C++ files of this package share.
#ifndef MIRUVOR_ROCKSDB_INTERNAL_H
#define MIRUVOR_ROCKSDB_INTERNAL_H

#include <cstring>
#include <memory>

#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/sst_file_writer.h>

#include "binding.h"

struct rocks_db {
  // env is null for the system's own. It outlives db.
  std::unique_ptr<rocksdb::Env> env;
  rocksdb::Options options;
  std::unique_ptr<rocksdb::DB> db;
  bool writes = false;
};

// result translates a status.
rocks_result result(const rocksdb::Status& s);

// make_env is an environment whose files are those of a vfs.FS.
std::unique_ptr<rocksdb::Env> make_env(uintptr_t files);

// next_file_is_impatient says that the next file which this thread creates does not wait for space.
// It is a table of a compaction or an ingest, which gives its space back when it fails.
inline thread_local bool next_file_is_impatient = false;

// make_statistics returns the statistics that failed_reads needs.
std::shared_ptr<rocksdb::Statistics> make_statistics();

// failed_reads changes if an iterator fails to read on this thread, even if its status stays ok.
uint64_t failed_reads();

// find_read_error returns the error that an iterator has met on its way from a key, which is empty
// for the first or last. It reads that part again, and never returns ok.
rocksdb::Status find_read_error(rocksdb::DB* db, rocksdb::ReadOptions o, const rocksdb::Slice& from,
                                bool back, const rocksdb::Iterator& it);

// The callbacks that are written in Go (callbacks.go, files.go). Texts are the caller's.
extern "C" {
void rocksLog(uintptr_t owner, int failure, char* text);
void rocksFlushBegins(uintptr_t owner);
void rocksFlushEnds(uintptr_t owner, rocks_result manifest);
void rocksCompacted(uintptr_t owner, int well);
void rocksFailed(uintptr_t owner, int code, int compaction, char* text);
void rocksStalls(uintptr_t owner, int stopped);

rocks_result rocksFilesOpen(uintptr_t files, char* name, int how);
rocks_result rocksFilesDo(uintptr_t files, int what, char* name, char* other);
rocks_result rocksFileRead(uintptr_t file, uint64_t offset, char* buf, size_t n);
rocks_result rocksFileWrite(uintptr_t file, char* data, size_t n);
rocks_result rocksFileSync(uintptr_t file);
rocks_result rocksFileClose(uintptr_t file);
}

#endif
