//go:build rocksdb

// RocksDB 7 loses the error of a read when an iterator steps over a range tombstone, or leaves a
// table that has one, and goes on without that level (facebook/rocksdb#11782, #11786). But its
// statistics tell: a block that misses the cache is added to it unless the read fails.

#include <rocksdb/statistics.h>
#include <rocksdb/version.h>

#include "internal.h"

#if ROCKSDB_MAJOR == 8 && ROCKSDB_MINOR < 7
#error "RocksDB 8.0 to 8.6 may drop keys when a compaction fails to read; use 7.8, or 8.7 or later"
#endif

using namespace rocksdb;

namespace {

thread_local uint64_t failed = 0;

// ReadCounter is RocksDB's statistics, and also counts the failed reads of each thread. Filters do
// not count: without one, RocksDB reads the table.
class ReadCounter : public Statistics {
 public:
  void recordTick(uint32_t ticker, uint64_t n) override {
    switch (ticker) {
      case NO_FILE_ERRORS:
      case BLOCK_CACHE_DATA_MISS:
      case BLOCK_CACHE_INDEX_MISS:
        failed += n;
        break;
      case BLOCK_CACHE_DATA_ADD:
      case BLOCK_CACHE_INDEX_ADD:
        failed -= n;
    }
    all_->recordTick(ticker, n);
  }
  uint64_t getTickerCount(uint32_t ticker) const override { return all_->getTickerCount(ticker); }
  void setTickerCount(uint32_t ticker, uint64_t n) override { all_->setTickerCount(ticker, n); }
  uint64_t getAndResetTickerCount(uint32_t ticker) override {
    return all_->getAndResetTickerCount(ticker);
  }
  void recordInHistogram(uint32_t, uint64_t) override {}
  void histogramData(uint32_t type, HistogramData* const data) const override {
    all_->histogramData(type, data);
  }

 private:
  std::shared_ptr<Statistics> all_ = CreateDBStatistics();
};

}  // namespace

std::shared_ptr<Statistics> make_statistics() {
  // Later versions report the errors, and look into the cache without reading.
  return ROCKSDB_MAJOR < 8 ? std::make_shared<ReadCounter>() : CreateDBStatistics();
}

uint64_t failed_reads() { return failed; }

Status find_read_error(DB* db, ReadOptions o, const Slice& from, bool back, const Iterator& it) {
  if (!it.status().ok()) return it.status();
  o.ignore_range_deletions = true;  // so that no error is lost
  std::unique_ptr<Iterator> again(db->NewIterator(o));
  if (!back) {
    again->Seek(from);
  } else if (from.empty()) {
    again->SeekToLast();
  } else {
    again->SeekForPrev(from);
  }
  for (; again->Valid(); back ? again->Prev() : again->Next()) {
    int order = it.Valid() ? again->key().compare(it.key()) : 0;
    if (back ? order < 0 : order > 0) break;
  }
  if (!again->status().ok()) return again->status();
  return Status::IOError("a table could not be read; run miruvor check if that happens again");
}
