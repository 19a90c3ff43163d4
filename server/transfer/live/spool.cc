#include "server/transfer/live/spool.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <fstream>

namespace cairn::server::transfer {

Error file_error(const std::string& path) {
  return {ErrorCode::kIoError, fmt::format("{}: {}", path, std::generic_category().message(errno))};
}

Result<void> make_spool_directory(const std::string& path) {
  return ::mkdir(path.c_str(), 0700) == 0 || errno == EEXIST ? Result<void>() : file_error(path);
}

Result<std::unique_ptr<Spool>> Spool::open(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (fd < 0) return file_error(path);
  std::unique_ptr<Spool> spool(new Spool(path, fd));
  if (::flock(fd, LOCK_EX | LOCK_NB) != 0)
    return Error{ErrorCode::kInUse, path + ": another import uses this spool. Stop it, or name another with --spool"};
  spool->size_ = static_cast<uint64_t>(::lseek(fd, 0, SEEK_END));
  State state;
  std::ifstream file(path + ".state");
  file >> state.run >> state.copy_bytes >> state.source_offset >> state.applied.offset >> state.applied.database;
  file >> state.history;
  // After a loss of power the end of the commands may be missing. Then only the name of the import is of use.
  spool->state_ = std::max(state.copy_bytes, state.applied.offset) <= spool->size_ ? state : State{state.run + "!"};
  return spool;
}

Spool::~Spool() { ::close(fd_); }

Spool::State Spool::state() const {
  const std::lock_guard lock(mutex_);
  return state_;
}

Result<void> Spool::reset(const std::string& run) {
  {
    const std::lock_guard lock(mutex_);
    state_ = {run};
  }
  CAIRN_TRY_VOID(save());
  size_ = 0;
  return ::ftruncate(fd_, 0) == 0 ? Result<void>() : file_error(path_);
}

Result<void> Spool::append(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = ::write(fd_, bytes.data(), bytes.size());
    if (written < 0) return file_error(path_);
    bytes.remove_prefix(static_cast<size_t>(written));
    size_ += static_cast<uint64_t>(written);
  }
  return {};
}

Result<void> Spool::end_copy(const std::string& history, uint64_t source_offset) {
  if (::fdatasync(fd_) != 0) return file_error(path_);
  {
    const std::lock_guard lock(mutex_);
    state_ = {state_.run, history, size_, source_offset};
  }
  return save();
}

Result<void> Spool::set_history(const std::string& history) {
  {
    const std::lock_guard lock(mutex_);
    state_.history = history;
  }
  return save();
}

void Spool::set_applied(CommandsRead applied) {
  const std::lock_guard lock(mutex_);
  state_.applied = applied;
}

Result<void> Spool::save() {
  const std::lock_guard lock(mutex_);
  const std::string path = path_ + ".state", next = path + ".new";
  const std::string text = fmt::format("{} {} {} {} {} {}\n", state_.run, state_.copy_bytes, state_.source_offset,
                                       state_.applied.offset, state_.applied.database, state_.history);
  const int fd = ::open(next.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  const bool written = fd >= 0 && ::write(fd, text.data(), text.size()) == std::ssize(text) && ::fsync(fd) == 0;
  const Result<void> done = written && ::rename(next.c_str(), path.c_str()) == 0 ? Result<void>() : file_error(path);
  if (fd >= 0) ::close(fd);
  // A file system without holes keeps these bytes until the import ends.
  if (done && state_.applied.offset != 0)
    ::fallocate(fd_, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, static_cast<off_t>(state_.applied.offset));
  return done;
}

void Spool::remove() const {
  ::unlink((path_ + ".state").c_str());
  ::unlink(path_.c_str());
}

rdb::Input::More Spool::reader(uint64_t from, uint64_t to, Result<void>& outcome) const {
  return [this, from, to, &outcome, space = std::string(std::min<uint64_t>(to - from, 256U << 10), '\0')]() mutable {
    const ssize_t got =
        ::pread(fd_, space.data(), std::min<uint64_t>(space.size(), to - from), static_cast<off_t>(from));
    if (got < 0) outcome = file_error(path_);
    const auto bytes = static_cast<size_t>(std::max<ssize_t>(got, 0));
    from += bytes;
    return std::string_view(space).substr(0, bytes);
  };
}

}  // namespace cairn::server::transfer
