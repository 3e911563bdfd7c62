//go:build rocksdb

// An environment for RocksDB whose files are those of a Go vfs.FS: a node's, which tells of
// slow disks or keeps all in memory, and that of tests, in which disks fail and lose power.
// Reads that miss the cache take some 5 % more processor time than with the system's files.

#include <utility>

#include <rocksdb/file_system.h>

#include "files.h"
#include "internal.h"

using namespace rocksdb;

namespace {

IOStatus status(const rocks_result& r) {
  std::string text = r.text ? r.text : "";
  if (r.code != ROCKS_OK) free(r.text);
  switch (r.code) {
    case ROCKS_OK:
      return IOStatus::OK();
    case ROCKS_MISSING:
      return IOStatus::PathNotFound(text);
    case ROCKS_NO_SPACE:
      return IOStatus::NoSpace(text);
  }
  return IOStatus::IOError(text);
}

char* c(const std::string& s) { return const_cast<char*>(s.c_str()); }

// Handle is an open file of the vfs.FS.
struct Handle {
  uintptr_t file;
  explicit Handle(uintptr_t f) : file(f) {}
  ~Handle() { close(); }
  IOStatus close() {
    if (!file) return IOStatus::OK();
    uintptr_t f = file;
    file = 0;
    return status(rocksFileClose(f));
  }
  IOStatus read(uint64_t offset, size_t n, Slice* out, char* buf) const {
    rocks_result r = rocksFileRead(file, offset, buf, n);
    *out = Slice(buf, r.size);
    return status(r);
  }
};

class ReadFile : public FSRandomAccessFile {
 public:
  explicit ReadFile(uintptr_t f) : h_(f) {}
  IOStatus Read(uint64_t offset, size_t n, const IOOptions&, Slice* out, char* buf,
                IODebugContext*) const override {
    return h_.read(offset, n, out, buf);
  }

 private:
  Handle h_;
};

class Stream : public FSSequentialFile {
 public:
  explicit Stream(uintptr_t f) : h_(f) {}
  IOStatus Read(size_t n, const IOOptions&, Slice* out, char* buf, IODebugContext*) override {
    IOStatus s = h_.read(at_, n, out, buf);
    at_ += out->size();
    return s;
  }
  IOStatus Skip(uint64_t n) override {
    at_ += n;
    return IOStatus::OK();
  }

 private:
  Handle h_;
  uint64_t at_ = 0;
};

class WriteFile : public FSWritableFile {
 public:
  explicit WriteFile(uintptr_t f) : h_(f) {}
  using FSWritableFile::Append;
  IOStatus Append(const Slice& data, const IOOptions&, IODebugContext*) override {
    size_ += data.size();
    return status(rocksFileWrite(h_.file, const_cast<char*>(data.data()), data.size()));
  }
  IOStatus Flush(const IOOptions&, IODebugContext*) override { return IOStatus::OK(); }
  IOStatus Sync(const IOOptions&, IODebugContext*) override {
    return status(rocksFileSync(h_.file));
  }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return h_.close(); }
  uint64_t GetFileSize(const IOOptions&, IODebugContext*) override { return size_; }

 private:
  Handle h_;
  uint64_t size_ = 0;
};

class Directory : public FSDirectory {
 public:
  explicit Directory(uintptr_t f) : h_(f) {}
  IOStatus Fsync(const IOOptions&, IODebugContext*) override {
    return status(rocksFileSync(h_.file));
  }
  IOStatus Close(const IOOptions&, IODebugContext*) override { return h_.close(); }

 private:
  Handle h_;
};

struct Lock : public FileLock {
  Handle handle;
  explicit Lock(uintptr_t f) : handle(f) {}
};

class Files : public FileSystem {
 public:
  explicit Files(uintptr_t files) : files_(files) {}
  const char* Name() const override { return "miruvor.vfs"; }

  IOStatus NewSequentialFile(const std::string& name, const FileOptions&,
                             std::unique_ptr<FSSequentialFile>* out, IODebugContext*) override {
    return open<Stream>(name, FILES_READ, out);
  }
  IOStatus NewRandomAccessFile(const std::string& name, const FileOptions&,
                               std::unique_ptr<FSRandomAccessFile>* out,
                               IODebugContext*) override {
    return open<ReadFile>(name, FILES_READ, out);
  }
  IOStatus NewWritableFile(const std::string& name, const FileOptions&,
                           std::unique_ptr<FSWritableFile>* out, IODebugContext*) override {
    bool impatient = std::exchange(next_file_is_impatient, false);
    return open<WriteFile>(name, impatient ? FILES_CREATE_IMPATIENT : FILES_CREATE, out);
  }
  IOStatus ReopenWritableFile(const std::string& name, const FileOptions&,
                              std::unique_ptr<FSWritableFile>* out, IODebugContext*) override {
    return open<WriteFile>(name, FILES_REOPEN, out);
  }
  IOStatus NewDirectory(const std::string& name, const IOOptions&,
                        std::unique_ptr<FSDirectory>* out, IODebugContext*) override {
    return open<Directory>(name, FILES_DIR, out);
  }
  IOStatus FileExists(const std::string& name, const IOOptions&, IODebugContext*) override {
    IOStatus s = status(rocksFilesDo(files_, FILES_STAT, c(name), nullptr));
    return s.IsPathNotFound() ? IOStatus::NotFound() : s;
  }
  IOStatus GetFileSize(const std::string& name, const IOOptions&, uint64_t* size,
                       IODebugContext*) override {
    return number(name, FILES_STAT, size);
  }
  IOStatus GetFileModificationTime(const std::string&, const IOOptions&, uint64_t* time,
                                   IODebugContext*) override {
    *time = 0;
    return IOStatus::OK();
  }
  IOStatus IsDirectory(const std::string& name, const IOOptions&, bool* is,
                       IODebugContext*) override {
    uint64_t n = 0;
    IOStatus s = number(name, FILES_IS_DIR, &n);
    *is = n != 0;
    return s;
  }
  IOStatus GetChildren(const std::string& dir, const IOOptions&, std::vector<std::string>* out,
                       IODebugContext*) override {
    out->clear();
    rocks_result r = rocksFilesDo(files_, FILES_LIST, c(dir), nullptr);
    if (r.code != ROCKS_OK) return status(r);
    // Each name ends with a zero byte.
    for (size_t at = 0; at < r.size; at += out->back().size() + 1) out->push_back(r.text + at);
    free(r.text);
    return IOStatus::OK();
  }
  IOStatus DeleteFile(const std::string& name, const IOOptions&, IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_REMOVE, c(name), nullptr));
  }
  IOStatus DeleteDir(const std::string& name, const IOOptions&, IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_REMOVE, c(name), nullptr));
  }
  IOStatus CreateDir(const std::string& name, const IOOptions&, IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_MAKE_DIR, c(name), nullptr));
  }
  IOStatus CreateDirIfMissing(const std::string& name, const IOOptions&,
                              IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_MAKE_DIR, c(name), nullptr));
  }
  IOStatus RenameFile(const std::string& from, const std::string& to, const IOOptions&,
                      IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_RENAME, c(from), c(to)));
  }
  IOStatus LinkFile(const std::string& from, const std::string& to, const IOOptions&,
                    IODebugContext*) override {
    return status(rocksFilesDo(files_, FILES_LINK, c(from), c(to)));
  }
  IOStatus LockFile(const std::string& name, const IOOptions&, FileLock** lock,
                    IODebugContext*) override {
    rocks_result r = rocksFilesDo(files_, FILES_LOCK, c(name), nullptr);
    if (r.code == ROCKS_OK) *lock = new Lock(r.size);
    return status(r);
  }
  IOStatus UnlockFile(FileLock* lock, const IOOptions&, IODebugContext*) override {
    IOStatus s = static_cast<Lock*>(lock)->handle.close();
    delete lock;
    return s;
  }
  IOStatus GetAbsolutePath(const std::string& path, const IOOptions&, std::string* out,
                           IODebugContext*) override {
    *out = path;
    return IOStatus::OK();
  }
  IOStatus GetTestDirectory(const IOOptions&, std::string*, IODebugContext*) override {
    return IOStatus::NotSupported("a directory for tests");
  }

 private:
  template <class File, class Base>
  IOStatus open(const std::string& name, int how, std::unique_ptr<Base>* out) {
    rocks_result r = rocksFilesOpen(files_, c(name), how);
    if (r.code == ROCKS_OK) out->reset(new File(r.size));
    return status(r);
  }
  IOStatus number(const std::string& name, int what, uint64_t* n) {
    rocks_result r = rocksFilesDo(files_, what, c(name), nullptr);
    *n = r.size;
    return status(r);
  }

  uintptr_t files_;
};

}  // namespace

std::unique_ptr<Env> make_env(uintptr_t files) {
  return NewCompositeEnv(std::make_shared<Files>(files));
}
