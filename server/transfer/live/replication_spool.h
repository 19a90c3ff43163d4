// What one master has sent, on disk: its full copy, and after that its commands (docs/design/backups.md#imports).
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <set>

#include "server/transfer/aof_source.h"
#include "server/transfer/left_out.h"
#include "server/transfer/library_texts.h"
#include "server/transfer/replay/import_progress.h"

namespace cairn::server::transfer {

Result<void> make_spool_directory(const std::string& path);  // Makes a directory that only its owner may read.
Error errno_error_for_path(const std::string& path);  // Returns an error that names `path` and the present errno.

// An import numbers its writes with positions. A command's position is this number plus its offset in the spool file,
// and the writes of the initial full copy have lower positions.
inline constexpr uint64_t kCommandPositions = uint64_t{1} << 48;

// An append-only file, with a small state file beside it from which an interrupted import resumes.
// Invariants: only one process has a spool open. Bytes are freed only below a checkpoint that is on disk.
// Thread safety: one thread appends, and one reads.
class ReplicationSpool {
 public:
  struct State {
    std::string run = {};        // Identifies the attempt at the import to which the spool belongs.
    std::string history = {};    // The source's replication id. It is empty while the full copy is incomplete.
    uint64_t copy_bytes = 0;     // The size of the full copy, which begins the spool.
    uint64_t source_offset = 0;  // The source's replication offset at the time of the full copy.
    // How far the cluster has applied the spool. The offset is 0 until the full copy is applied.
    CommandsRead applied = {};

    // Translates an offset in the spool into a replication offset of the source.
    uint64_t at_source(uint64_t offset) const { return offset == 0 ? 0 : source_offset + offset - copy_bytes; }
  };

  // Fails with kInUse if another process has the spool open.
  static Result<std::unique_ptr<ReplicationSpool>> open(const std::string& path);
  ~ReplicationSpool();
  ReplicationSpool(const ReplicationSpool&) = delete;
  ReplicationSpool& operator=(const ReplicationSpool&) = delete;

  State state() const;
  uint64_t size() const { return size_; }
  Result<void> truncate_for_new_run(const std::string& run_id);
  Result<void> append(std::string_view bytes);
  Result<void> mark_rdb_complete(const std::string& replication_id, uint64_t source_offset);
  Result<void> set_replication_id(const std::string& replication_id);
  // Changes only the state in memory; save_checkpoint_and_trim() saves it.
  void set_applied_position(CommandsRead applied);

  // Saves how far the spool is applied, and frees the disk space below that point. `left_out` must be the keys of that
  // point. An interrupted import resumes there.
  Result<void> save_checkpoint_and_trim(const LeftOutKeys& left_out);
  LeftOutKeys rewind_to_checkpoint();
  // The first shard's spool records which libraries the cluster has from the source.
  Result<void> persist_libraries(const LibraryHashes& libraries);
  LibraryHashes libraries() const;
  // Records on disk that the cluster has refused a write, before the import acts on that. So every replay from the
  // checkpoint leaves out the same keys as the first one did.
  Result<void> persist_refused_write(WriteId write);
  std::set<WriteId> refused_writes() const;
  void delete_files() const;

  rdb::Input::More make_byte_range_reader(uint64_t from, uint64_t to, Result<void>& outcome) const;

 private:
  ReplicationSpool(std::string path, int fd) : path_(std::move(path)), fd_(fd) {}
  bool load_state_file();
  Result<void> save_state_file();

  const std::string path_;
  const int fd_;
  std::atomic<uint64_t> size_ = 0;
  mutable std::mutex mutex_;
  State state_;
  CommandsRead checkpoint_;
  std::string left_out_;  // These are the encoded LeftOutKeys at the checkpoint.
  LibraryHashes libraries_;
  std::set<WriteId> refused_;
};

}  // namespace cairn::server::transfer
