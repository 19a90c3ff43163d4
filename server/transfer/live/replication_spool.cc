#include "server/transfer/live/replication_spool.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fstream>
#include <ranges>
#include <sstream>

#include "base/codec.h"

namespace cairn::server::transfer {

Error errno_error_for_path(const std::string& path) {
  return {ErrorCode::kIoError, fmt::format("{}: {}", path, std::generic_category().message(errno))};
}

Result<void> make_spool_directory(const std::string& path) {
  return ::mkdir(path.c_str(), 0700) == 0 || errno == EEXIST ? Result<void>() : errno_error_for_path(path);
}

Result<std::unique_ptr<ReplicationSpool>> ReplicationSpool::open(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (fd < 0) return errno_error_for_path(path);
  std::unique_ptr<ReplicationSpool> spool(new ReplicationSpool(path, fd));
  if (::flock(fd, LOCK_EX | LOCK_NB) != 0)
    return Error{ErrorCode::kInUse, path + ": another import uses this spool. Stop it, or name another with --spool"};
  spool->size_ = static_cast<uint64_t>(::lseek(fd, 0, SEEK_END));
  // After a loss of power the end of the commands may be missing. Then only the name of the import and its libraries
  // are of use.
  if (!spool->load_state_file()) {
    spool->state_ = State{spool->state_.run + "!"};
    spool->checkpoint_ = {};
    spool->left_out_.clear();
  }
  return spool;
}

bool ReplicationSpool::load_state_file() {
  std::ifstream file(path_ + ".state", std::ios::binary);
  std::string line;
  std::getline(file, line);
  const size_t end = std::min(line.find('|'), line.size());  // The history before it may be empty.
  std::istringstream words(line.substr(0, end));
  words >> state_.run >> state_.copy_bytes >> state_.source_offset >> checkpoint_.offset >> checkpoint_.database >>
      state_.history;
  std::istringstream hashes(line.substr(end));
  hashes.ignore();
  libraries_.insert_range(std::views::istream<uint64_t>(hashes));
  state_.applied = checkpoint_;
  const std::string rest(std::istreambuf_iterator<char>(file), {});
  Decoder in(rest);
  for (uint64_t left = rest.empty() ? 0 : in.varint(); left > 0 && in.ok(); --left)
    refused_.insert({in.u64(), static_cast<uint16_t>(in.varint())});
  left_out_ = in.rest();
  return in.ok() && LeftOutKeys::decode(left_out_) && std::max(state_.copy_bytes, checkpoint_.offset) <= size_;
}

ReplicationSpool::~ReplicationSpool() { ::close(fd_); }

ReplicationSpool::State ReplicationSpool::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

Result<void> ReplicationSpool::truncate_for_new_run(const std::string& run_id) {
  {
    const std::lock_guard lock(mutex_);
    state_ = {run_id};
    checkpoint_ = {};
    left_out_.clear();
    refused_.clear();
  }
  CAIRN_TRY_VOID(save_state_file());
  size_ = 0;
  return ::ftruncate(fd_, 0) == 0 ? Result<void>() : errno_error_for_path(path_);
}

Result<void> ReplicationSpool::append(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(fd_, bytes.data(), bytes.size());
    if (written < 0) return errno_error_for_path(path_);
    bytes.remove_prefix(static_cast<size_t>(written));
    size_ += static_cast<uint64_t>(written);
  }
  return {};
}

Result<void> ReplicationSpool::mark_rdb_complete(const std::string& replication_id, uint64_t source_offset) {
  if (::fdatasync(fd_) != 0) return errno_error_for_path(path_);
  {
    const std::lock_guard lock(mutex_);
    state_ = {state_.run, replication_id, size_, source_offset};
  }
  return save_state_file();
}

Result<void> ReplicationSpool::set_replication_id(const std::string& replication_id) {
  {
    const std::lock_guard lock(mutex_);
    state_.history = replication_id;
  }
  return save_state_file();
}

void ReplicationSpool::set_applied_position(CommandsRead applied) {
  const std::lock_guard lock(mutex_);
  state_.applied = applied;
}

Result<void> ReplicationSpool::save_checkpoint_and_trim(const LeftOutKeys& left_out) {
  {
    const std::lock_guard lock(mutex_);
    checkpoint_ = state_.applied;
    left_out_ = left_out.encode();
    refused_.erase(refused_.begin(), refused_.lower_bound({kCommandPositions + checkpoint_.offset}));
  }
  return save_state_file();
}

LeftOutKeys ReplicationSpool::rewind_to_checkpoint() {
  const std::lock_guard lock(mutex_);
  state_.applied = checkpoint_;
  return LeftOutKeys::decode(left_out_).value_or(LeftOutKeys());
}

Result<void> ReplicationSpool::persist_libraries(const LibraryHashes& libraries) {
  {
    const std::lock_guard lock(mutex_);
    libraries_ = libraries;
  }
  return save_state_file();
}

LibraryHashes ReplicationSpool::libraries() const {
  const std::lock_guard lock(mutex_);
  return libraries_;
}

Result<void> ReplicationSpool::persist_refused_write(WriteId write) {
  {
    const std::lock_guard lock(mutex_);
    refused_.insert(write);
  }
  return save_state_file();
}

std::set<WriteId> ReplicationSpool::refused_writes() const {
  const std::lock_guard lock(mutex_);
  return refused_;
}

Result<void> ReplicationSpool::save_state_file() {
  const std::lock_guard lock(mutex_);
  const std::string path = path_ + ".state", next = path + ".new";
  std::string text = fmt::format("{} {} {} {} {} {} |{}\n", state_.run, state_.copy_bytes, state_.source_offset,
                                 checkpoint_.offset, checkpoint_.database, state_.history, fmt::join(libraries_, " "));
  put_varint(text, refused_.size());
  for (const auto& [position, slot] : refused_) {
    put_u64(text, position);
    put_varint(text, slot);
  }
  text += left_out_;
  const int fd = ::open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  const bool written = fd >= 0 && ::write(fd, text.data(), text.size()) == std::ssize(text) && ::fsync(fd) == 0;
  const Result<void> done =
      written && ::rename(next.c_str(), path.c_str()) == 0 ? Result<void>() : errno_error_for_path(path);
  if (fd >= 0) ::close(fd);
  // A file system without holes keeps these bytes until the import ends.
  if (done && checkpoint_.offset != 0)
    ::fallocate(fd_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, static_cast<off_t>(checkpoint_.offset));
  return done;
}

void ReplicationSpool::delete_files() const {
  ::unlink((path_ + ".state").c_str());
  ::unlink(path_.c_str());
}

rdb::Input::More ReplicationSpool::make_byte_range_reader(uint64_t from, uint64_t to, Result<void>& outcome) const {
  return [this, from, to, &outcome, space = std::string(std::min<uint64_t>(to - from, 256U << 10), '\0')]() mutable {
    const ssize_t got =
        ::pread(fd_, space.data(), std::min<uint64_t>(space.size(), to - from), static_cast<off_t>(from));
    if (got < 0) outcome = errno_error_for_path(path_);
    const auto bytes = static_cast<size_t>(std::max<ssize_t>(got, 0));
    from += bytes;
    return std::string_view(space).substr(0, bytes);
  };
}

}  // namespace cairn::server::transfer
