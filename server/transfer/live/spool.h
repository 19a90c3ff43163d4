// What one master has sent, on disk: its full copy, and behind that its commands (docs/internals/decisions/imports.md).
#pragma once

#include <atomic>
#include <memory>
#include <mutex>

#include "server/transfer/aof_source.h"

namespace cairn::server::transfer {

Result<void> make_spool_directory(const std::string& path);  // only its owner may read it
Error file_error(const std::string& path);                   // by errno

// Thread safety: one thread appends, and one reads.
class Spool {
 public:
  struct State {
    std::string run = {};        // the import that it belongs to
    std::string history = {};    // the source's replication id; empty: the full copy is incomplete
    uint64_t copy_bytes = 0;     // of the full copy
    uint64_t source_offset = 0;  // that the source had at the full copy
    CommandsRead applied = {};   // offset 0: the full copy is not applied yet

    uint64_t at_source(uint64_t offset) const { return offset == 0 ? 0 : source_offset + offset - copy_bytes; }
  };

  static Result<std::unique_ptr<Spool>> open(const std::string& path);  // kInUse: another process has it
  ~Spool();
  Spool(const Spool&) = delete;
  Spool& operator=(const Spool&) = delete;

  State state() const;
  uint64_t size() const { return size_; }
  Result<void> reset(const std::string& run);
  Result<void> append(std::string_view bytes);
  Result<void> end_copy(const std::string& history, uint64_t source_offset);
  Result<void> set_history(const std::string& history);
  void set_applied(CommandsRead applied);  // in memory
  Result<void> save();                     // and frees the disk below what is applied
  void remove() const;

  rdb::Input::More reader(uint64_t from, uint64_t to, Result<void>& outcome) const;

 private:
  Spool(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}

  const std::string path_;
  const int fd_;
  std::atomic<uint64_t> size_ = 0;
  mutable std::mutex mutex_;
  State state_;
};

}  // namespace cairn::server::transfer
