//go:build rocksdb

// The binding of binding.h, in RocksDB's C++ interface.

#include "internal.h"

#include <atomic>
#include <cstdarg>
#include <cstdio>
#include <cstdlib>
#include <utility>

#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/file_checksum.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/listener.h>
#include <rocksdb/slice_transform.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/statistics.h>
#include <rocksdb/table.h>

using namespace rocksdb;

rocks_result result(const Status& s) {
  rocks_result r = {ROCKS_OK, nullptr, 0, 0};
  if (s.ok()) return r;
  if (s.IsNotFound()) {
    r.code = ROCKS_NOT_FOUND;
    return r;
  }
  r.code = s.IsCorruption()     ? ROCKS_CORRUPT
           : s.IsPathNotFound() ? ROCKS_MISSING
           : s.IsNoSpace()      ? ROCKS_NO_SPACE
                                : ROCKS_FAILED;
  r.text = strdup(s.ToString().c_str());
  return r;
}

namespace {

// VersionPrefix is a version key without its revision: one entry in the filters serves all
// versions of a user key (version.go).
class VersionPrefix : public SliceTransform {
 public:
  const char* Name() const override { return "miruvor.v1"; }
  Slice Transform(const Slice& key) const override { return Slice(key.data(), key.size() - 8); }
  bool InDomain(const Slice& key) const override {
    size_t n = key.size();
    return n > 10 && key[0] == 4 && key[n - 10] == 0 && key[n - 9] == 1;
  }
};

// Log tells of errors. RocksDB's warnings are for those who set its options: it warns of each
// table that was ingested.
class Log : public Logger {
 public:
  Log(uintptr_t owner, bool debug)
      : Logger(debug ? InfoLogLevel::INFO_LEVEL : InfoLogLevel::ERROR_LEVEL), owner_(owner) {}
  using Logger::Logv;
  void Logv(const InfoLogLevel level, const char* format, va_list args) override {
    if (level < GetInfoLogLevel() || level == InfoLogLevel::HEADER_LEVEL) return;
    char text[1024];
    vsnprintf(text, sizeof text, format, args);
    rocksLog(owner_, level >= InfoLogLevel::ERROR_LEVEL, text);
  }
  void LogHeader(const char*, va_list) override {}

 private:
  uintptr_t owner_;
};

rocks_result manifest(DB* db) {
  std::vector<std::string> files;
  uint64_t size = 0;
  rocks_result r = result(db->GetLiveFiles(files, &size, false));
  r.size = size;
  for (const auto& f : files) {
    size_t at = f.find("MANIFEST-");
    if (at != std::string::npos) r.count = std::stoull(f.substr(at + strlen("MANIFEST-")));
  }
  return r;
}

class Listener : public EventListener {
 public:
  explicit Listener(uintptr_t owner) : owner_(owner) {}
  void OnFlushBegin(DB*, const FlushJobInfo&) override { rocksFlushBegins(owner_); }
  void OnFlushCompleted(DB* db, const FlushJobInfo&) override {
    rocksFlushEnds(owner_, manifest(db));
  }
  void OnCompactionCompleted(DB*, const CompactionJobInfo& info) override {
    rocksCompacted(owner_, info.status.ok());
  }
  void OnTableFileCreationStarted(const TableFileCreationBriefInfo& info) override {
    next_file_is_impatient = info.reason == TableFileCreationReason::kCompaction;
  }
  void OnBackgroundError(BackgroundErrorReason reason, Status* s) override {
    rocks_result r = result(*s);
    bool compaction = reason == BackgroundErrorReason::kCompaction;
    rocksFailed(owner_, r.code, compaction, r.text);
    free(r.text);
  }
  void OnStallConditionsChanged(const WriteStallInfo& info) override {
    rocksStalls(owner_, info.condition.cur == WriteStallCondition::kStopped);
  }

 private:
  uintptr_t owner_;
};

Options make_options(const rocks_options& o, Env* env) {
  Options options;
  if (env) options.env = env;
  options.create_if_missing = !o.read_only;
  options.fail_if_options_file_error = true;  // as any sync that fails
  options.write_buffer_size = o.memtable_bytes;
  options.max_write_buffer_number = o.memtables;
  options.max_open_files = o.tables_open;
  options.max_background_jobs = o.background_jobs;
  options.target_file_size_base = o.table_bytes;
  options.max_bytes_for_level_base = 4 * o.memtable_bytes;
  // What is compacted in one go needs as much free space.
  options.max_compaction_bytes = 4 * o.table_bytes;
  options.level_compaction_dynamic_level_bytes = true;
  options.level0_file_num_compaction_trigger = o.l0_compact;
  options.level0_slowdown_writes_trigger = o.l0_slow;
  options.level0_stop_writes_trigger = o.l0_stop;
  options.compression = o.uncompressed ? kNoCompression : kSnappyCompression;
  options.bytes_per_sync = 1 << 20;
  options.skip_stats_update_on_db_open = true;
  options.prefix_extractor = std::make_shared<VersionPrefix>();
  options.file_checksum_gen_factory = GetFileChecksumGenCrc32cFactory();
  options.info_log = std::make_shared<Log>(o.owner, o.debug);
  options.listeners.push_back(std::make_shared<Listener>(o.owner));
  options.statistics = make_statistics();
  options.statistics->set_stats_level(StatsLevel::kExceptHistogramOrTimers);
  BlockBasedTableOptions table;
  table.block_cache = NewLRUCache(o.cache_bytes);
  table.block_size = 8 << 10;
  table.filter_policy.reset(NewBloomFilterPolicy(10));
  table.whole_key_filtering = false;
  table.cache_index_and_filter_blocks = true;
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  options.table_factory.reset(NewBlockBasedTableFactory(table));
  return options;
}

ReadOptions read_options(const void* snapshot) {
  ReadOptions o;
  o.snapshot = static_cast<const Snapshot*>(snapshot);
  o.total_order_seek = true;
  return o;
}

// put copies a slice and returns where it ends.
char* put(char* to, const Slice& s) {
  memcpy(to, s.data(), s.size());
  return to + s.size();
}

// RocksDB's threads belong to the process. Each database that writes adds its share of them,
// or the flushes of all nodes in a process would wait for each other. Threads never go.
std::atomic<int> writers{0};

void add_writer(const Options& o) {
  int n = ++writers;
  o.env->IncBackgroundThreadsIfNeeded(n, Env::HIGH);
  o.env->IncBackgroundThreadsIfNeeded(n * (o.max_background_jobs - 1), Env::LOW);
}

}  // namespace

rocks_result rocks_open(const char* dir, const rocks_options* o, rocks_db** out) {
  auto d = std::make_unique<rocks_db>();
  if (o->files) d->env = make_env(o->files);
  d->options = make_options(*o, d->env.get());
  DB* db = nullptr;
  Status s = o->read_only ? DB::OpenForReadOnly(d->options, dir, &db)
                          : DB::Open(d->options, dir, &db);
  d->db.reset(db);
  if (!s.ok()) return result(s);
  d->writes = !o->read_only;
  if (d->writes) add_writer(d->options);
  *out = d.release();
  return result(s);
}

rocks_result rocks_close(rocks_db* d) {
  CancelAllBackgroundWork(d->db.get(), true);
  rocks_result r = result(d->db->Close());
  if (d->writes) --writers;
  delete d;
  return r;
}

rocks_result rocks_write(rocks_db* d, const char* batch, size_t n) {
  WriteOptions o;
  o.disableWAL = true;
  WriteBatch b(std::string(batch, n));
  return result(d->db->Write(o, &b));
}

rocks_result rocks_flush(rocks_db* d) {
  FlushOptions o;
  o.allow_write_stall = true;
  return result(d->db->Flush(o));
}

rocks_result rocks_seal(rocks_db* d, const char* start, size_t ns, const char* end, size_t ne,
                        uint64_t keys) {
  uint64_t count = 0, bytes = 0;
  d->db->GetApproximateMemTableStats(Range(Slice(start, ns), Slice(end, ne)), &count, &bytes);
  FlushOptions o;
  o.allow_write_stall = true;
  o.wait = false;
  return result(count > keys ? d->db->Flush(o) : Status::OK());
}

rocks_result rocks_manifest(rocks_db* d) { return manifest(d->db.get()); }

rocks_result rocks_get(rocks_db* d, const void* snapshot, int durable, const char* key,
                       size_t n, char* buf, size_t cap) {
  ReadOptions o = read_options(snapshot);
  if (durable) o.read_tier = kPersistedTier;
  PinnableSlice value;
  rocks_result r = result(d->db->Get(o, d->db->DefaultColumnFamily(), Slice(key, n), &value));
  r.size = value.size();
  if (r.code == ROCKS_OK && r.size <= cap) put(buf, value);
  return r;
}

rocks_result rocks_seek(rocks_db* d, const void* snapshot, const char* seek, size_t n,
                        size_t prefix, int filtered, char* buf, size_t cap) {
  ReadOptions o = read_options(snapshot);
  o.total_order_seek = !filtered;
  o.prefix_same_as_start = filtered;
  // Without a bound, it steps over all deleted keys that follow.
  std::string end(seek, prefix);
  while (!end.empty() && ++end.back() == 0) end.pop_back();
  Slice upper(end);
  if (!end.empty()) o.iterate_upper_bound = &upper;
  uint64_t failed = failed_reads();
  std::unique_ptr<Iterator> it(d->db->NewIterator(o));
  it->Seek(Slice(seek, n));
  if (failed_reads() != failed) {
    return result(find_read_error(d->db.get(), o, Slice(seek, n), false, *it));
  }
  if (!it->Valid() || !it->key().starts_with(Slice(seek, prefix))) {
    return result(it->status().ok() ? Status::NotFound() : it->status());
  }
  rocks_result r = {ROCKS_OK, nullptr, it->key().size() + it->value().size(), it->key().size()};
  if (r.size <= cap) put(put(buf, it->key()), it->value());
  return r;
}

const void* rocks_snapshot(rocks_db* d) { return d->db->GetSnapshot(); }

void rocks_release(rocks_db* d, const void* snapshot) {
  d->db->ReleaseSnapshot(static_cast<const Snapshot*>(snapshot));
}

struct rocks_iter {
  std::string lower, upper;
  DB* db;
  ReadOptions options;
  Slice from, to;
  std::unique_ptr<Iterator> it;
  // failed says that a read has failed. start is the key at which the last move began.
  bool failed = false;
  std::string start;
  // ahead says that it stands at the next pair already. Going back one step would cost as much
  // as a seek.
  bool ahead = false;

  void move(int how, const Slice& key) {
    bool stay = std::exchange(ahead, false);
    bool steps = how == ROCKS_NEXT || how == ROCKS_PREV || how == ROCKS_STAY;
    Slice at = steps && it->Valid() ? it->key() : key;
    start.assign(at.data(), at.size());
    switch (how) {
      case ROCKS_FIRST:
        return it->SeekToFirst();
      case ROCKS_LAST:
        return it->SeekToLast();
      case ROCKS_SEEK_GE:
        return it->Seek(key);
      case ROCKS_SEEK_LT:
        it->SeekForPrev(key);
        if (it->Valid() && it->key() == key) it->Prev();
        return;
      case ROCKS_NEXT:
        if (it->Valid() && !stay) it->Next();
        return;
      case ROCKS_PREV:
        if (it->Valid() && !stay) it->Prev();
        return;
    }
  }

  // copy copies pairs to buf, from the current one on.
  rocks_result copy(bool back, char* buf, size_t cap, size_t most) {
    rocks_result r = {ROCKS_OK, nullptr, 0, 0};
    for (; it->Valid(); back ? it->Prev() : it->Next()) {
      Slice k = it->key(), v = it->value();
      uint32_t sizes[2] = {uint32_t(k.size()), uint32_t(v.size())};
      size_t need = sizeof sizes + k.size() + v.size();
      if (r.size + need > cap) {
        if (r.count == 0) r.size = need;
        ahead = r.count > 0;
        break;
      }
      put(put(put(buf + r.size, Slice(reinterpret_cast<char*>(sizes), sizeof sizes)), k), v);
      r.size += need;
      if (++r.count == most) break;
    }
    return r;
  }
};

rocks_iter* rocks_iter_new(rocks_db* d, const void* snapshot, const char* lower, size_t nl,
                           const char* upper, size_t nu) {
  auto i = new rocks_iter{std::string(lower, nl), std::string(upper, nu), d->db.get(),
                          read_options(snapshot)};
  i->from = i->lower;
  i->to = i->upper;
  if (nl) i->options.iterate_lower_bound = &i->from;
  if (nu) i->options.iterate_upper_bound = &i->to;
  uint64_t failed = failed_reads();
  i->it.reset(d->db->NewIterator(i->options));
  i->failed = failed_reads() != failed;
  return i;
}

void rocks_iter_free(rocks_iter* i) { delete i; }

rocks_result rocks_iter_move(rocks_iter* i, int move, int back, const char* key, size_t n,
                             char* buf, size_t cap, size_t most) {
  uint64_t failed = failed_reads();
  i->move(move, Slice(key, n));
  rocks_result r = i->copy(back, buf, cap, most);
  i->failed |= failed_reads() != failed || !i->it->status().ok();
  return i->failed ? result(find_read_error(i->db, i->options, i->start, back, *i->it)) : r;
}

struct rocks_table {
  SstFileWriter writer;
  explicit rocks_table(const Options& o) : writer(EnvOptions(), o) {}
};

rocks_result rocks_table_new(rocks_db* d, const char* path, rocks_table** table) {
  auto t = std::make_unique<rocks_table>(d->options);
  next_file_is_impatient = true;
  rocks_result r = result(t->writer.Open(path));
  if (r.code == ROCKS_OK) *table = t.release();
  return r;
}

rocks_result rocks_table_add(rocks_table* t, const char* key, size_t nk, const char* value,
                             size_t nv) {
  rocks_result r = result(t->writer.Put(Slice(key, nk), Slice(value, nv)));
  r.size = t->writer.FileSize();
  return r;
}

rocks_result rocks_table_finish(rocks_table* t, const char* start, size_t ns, const char* end,
                                size_t ne) {
  Status s = t->writer.DeleteRange(Slice(start, ns), Slice(end, ne));
  return result(s.ok() ? t->writer.Finish() : s);
}

void rocks_table_free(rocks_table* t) { delete t; }

rocks_result rocks_ingest(rocks_db* d, const char* const* paths, size_t n) {
  IngestExternalFileOptions o;
  o.move_files = true;
  o.write_global_seqno = false;
  return result(d->db->IngestExternalFile(std::vector<std::string>(paths, paths + n), o));
}

uint64_t rocks_number(rocks_db* d, const char* name) {
  // RocksDB has some numbers, such as the tables of a level, only as text.
  std::string text;
  return d->db->GetProperty(name, &text) ? std::strtoull(text.c_str(), nullptr, 10) : 0;
}

void rocks_limit_cache(rocks_db* d, uint64_t bytes) {
  d->options.table_factory->GetOptions<BlockBasedTableOptions>()->block_cache->SetCapacity(bytes);
}

void rocks_reads(rocks_db* d, uint64_t counts[4]) {
  const Statistics& s = *d->options.statistics;
  counts[0] = s.getTickerCount(BLOCK_CACHE_HIT);
  counts[1] = s.getTickerCount(BLOCK_CACHE_MISS);
  counts[2] = s.getTickerCount(BLOOM_FILTER_PREFIX_USEFUL);
  uint64_t checked = s.getTickerCount(BLOOM_FILTER_PREFIX_CHECKED);
  counts[3] = checked > counts[2] ? checked - counts[2] : 0;
}

uint64_t rocks_span_bytes(rocks_db* d, const char* start, size_t ns, const char* end,
                          size_t ne) {
  Range span(Slice(start, ns), Slice(end, ne));
  uint64_t size = 0;
  d->db->GetApproximateSizes(&span, 1, &size);
  return size;
}

uint64_t rocks_bounds_bytes(rocks_db* d) {
  std::vector<LiveFileMetaData> tables;
  d->db->GetLiveFilesMetaData(&tables);
  uint64_t bytes = 0;
  for (const auto& t : tables) bytes += t.smallestkey.size() + t.largestkey.size();
  return bytes;
}

rocks_result rocks_tables(rocks_db* d) {
  std::vector<LiveFileMetaData> tables;
  d->db->GetLiveFilesMetaData(&tables);
  std::string text;
  for (const auto& t : tables) {
    std::string sum = t.file_checksum_func_name == "FileChecksumCrc32c"
                          ? Slice(t.file_checksum).ToString(true)
                          : "-";
    text += t.relative_filename + " " + std::to_string(t.size) + " " + sum + "\n";
  }
  return {ROCKS_OK, strdup(text.c_str()), text.size(), tables.size()};
}

rocks_result rocks_check_table(rocks_db* d, const char* path) {
  SstFileReader reader(d->options);
  Status s = reader.Open(path);
  return result(s.ok() ? reader.VerifyChecksum() : s);
}

struct rocks_compaction {
  std::atomic<bool> cancelled{false};
};

rocks_compaction* rocks_compaction_new(void) { return new rocks_compaction; }

rocks_result rocks_compact(rocks_db* d, rocks_compaction* c, const char* start, size_t ns,
                           const char* end, size_t ne) {
  CompactRangeOptions o;
  o.exclusive_manual_compaction = false;
  o.bottommost_level_compaction = BottommostLevelCompaction::kForceOptimized;
  o.canceled = &c->cancelled;
  Slice from(start, ns), to(end, ne);
  return result(d->db->CompactRange(o, &from, &to));
}

void rocks_compaction_cancel(rocks_compaction* c) { c->cancelled = true; }

void rocks_compaction_free(rocks_compaction* c) { delete c; }
