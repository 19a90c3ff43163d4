// What one master has sent, on disk: its full copy, and behind that its commands (docs/internals/decisions/imports.md).
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <set>

#include "server/transfer/aof_source.h"
#include "server/transfer/left_out.h"
#include "server/transfer/replay/import_progress.h"

namespace cairn::server::transfer {

Result<void> make_spool_directory(const std::string& path);  // only its owner may read it
Error file_error(const std::string& path);                   // by errno

// The position of a command is this number plus its offset in the spool. The positions of the full copy lie below.
inline constexpr uint64_t kCommandPositions = uint64_t{1} << 48;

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

  // An import goes on at its last checkpoint, with the keys that were left out then. `left_out` belongs to what is
  // applied.
  Result<void> checkpoint(const LeftOutKeys& left_out);  // It also frees the disk below what is applied.
  LeftOutKeys rewind_to_checkpoint();
  // Every replay from the checkpoint must decide as the first one did. So a refusal is on disk before it takes effect.
  Result<void> note_refused(WriteId write);
  std::set<WriteId> refused() const;
  void remove() const;

  rdb::Input::More reader(uint64_t from, uint64_t to, Result<void>& outcome) const;

 private:
  Spool(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  bool load();
  Result<void> save();

  const std::string path_;
  const int fd_;
  std::atomic<uint64_t> size_ = 0;
  mutable std::mutex mutex_;
  State state_;
  CommandsRead checkpoint_;
  std::string left_out_;  // These are the encoded LeftOutKeys at the checkpoint.
  std::set<WriteId> refused_;
};

}  // namespace cairn::server::transfer
