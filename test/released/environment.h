// What a user of the libraries brings along: a loop, a clock and a file system. All releases have these interfaces.
#pragma once

#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <source_location>
#include <utility>

#include "consensus/replicated_log.h"
#include "storage/log/shared_log.h"
#include "storage/tablet.h"

namespace cairn::released {

using namespace storage;
using namespace consensus;

inline void require(bool holds, std::source_location where = std::source_location::current()) {
  if (holds) return;
  std::fprintf(stderr, "%s:%u: the requirement does not hold\n", where.file_name(), where.line());
  std::abort();
}

// Everything runs on the calling thread, in simulated time.
class Loop final : public Executor, public BackgroundExecutor, public Clock {
 public:
  void post(Task task) override { run_after(0, std::move(task)); }
  TimerId run_after(Duration delay, Task task) override {
    tasks_.emplace(std::pair(now_ + delay, ++last_), std::move(task));
    return last_;
  }
  void cancel(TimerId timer) override {
    std::erase_if(tasks_, [timer](const auto& task) { return task.first.second == timer; });
  }
  void submit(JobPriority priority, Slice slice) override {
    post([this, priority, job = std::move(slice)]() mutable {
      if (job()) submit(priority, std::move(job));
    });
  }
  Instant now() const override { return now_; }
  uint64_t wall_ms() const override { return now_ / kMillisecond; }

  // This runs all that is due within a second.
  void run() {
    const Instant end = now_ + kSecond;
    while (!tasks_.empty() && tasks_.begin()->first.first <= end) {
      auto task = tasks_.extract(tasks_.begin());
      now_ = task.key().first;
      task.mapped()();
    }
    now_ = end;
  }

  // `begin` makes an asynchronous call with the callback that it is given. The result is what the callback has got.
  template <class T = void>
  Result<T> await(auto begin) {
    std::optional<Result<T>> result;
    begin([&result](Result<T> got) { result.emplace(std::move(got)); });
    run();
    require(result.has_value());
    return std::move(*result);
  }

 private:
  std::map<std::pair<Instant, TimerId>, Task> tasks_;
  Instant now_ = kSecond;
  TimerId last_ = 0;
};

class OwnFile final : public File {
 public:
  explicit OwnFile(std::shared_ptr<std::string> bytes) : bytes_(std::move(bytes)) {}
  Result<size_t> read_at(uint64_t offset, std::span<char> out) const override {
    return offset < bytes_->size() ? bytes_->copy(out.data(), out.size(), offset) : 0;
  }
  Result<std::optional<size_t>> read_cached(uint64_t offset, std::span<char> out) const override {
    return std::optional(*read_at(offset, out));
  }
  int read_descriptor() const override { return -1; }
  int cached_descriptor() const override { return -1; }
  Result<void> write_at(uint64_t offset, std::string_view data) override {
    CAIRN_TRY_VOID(allocate(offset + data.size()));
    std::ranges::copy(data, bytes_->data() + offset);
    return {};
  }
  Result<void> write_durable(uint64_t offset, std::string_view data) override { return write_at(offset, data); }
  int durable_descriptor() const override { return -1; }
  Result<void> sync() override { return {}; }
  Result<uint64_t> size() const override { return bytes_->size(); }
  Result<void> truncate(uint64_t size) override {
    bytes_->resize(size);
    return {};
  }
  Result<void> allocate(uint64_t size) override { return truncate(std::max<uint64_t>(size, bytes_->size())); }

 private:
  std::shared_ptr<std::string> bytes_;
};

class OwnFileSystem final : public FileSystem {
 public:
  Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
    if (mode == OpenMode::kCreateNew && !files_.emplace(path, std::make_shared<std::string>()).second) {
      return Error{ErrorCode::kAlreadyExists, path};
    }
    CAIRN_TRY_VOID(status(path));
    return std::unique_ptr<File>(std::make_unique<OwnFile>(files_.at(path)));
  }
  Result<bool> exists(const std::string& path) override { return files_.contains(path) || dirs_.contains(path); }
  Result<FileStatus> status(const std::string& path) override {
    if (!files_.contains(path)) return Error{ErrorCode::kNotFound, path};
    const auto links = std::ranges::count(files_, files_.at(path), &Files::value_type::second);
    return FileStatus{.bytes = files_.at(path)->size(), .links = static_cast<uint64_t>(links)};
  }
  Result<std::vector<std::string>> list(const std::string& dir) override {
    std::set<std::string> paths = dirs_;
    for (const auto& file : files_) paths.insert(file.first);
    std::vector<std::string> names;
    for (const std::string& path : paths) {
      if (parent_dir(path) == dir) names.push_back(path.substr(dir.size() + 1));
    }
    return names;
  }
  Result<void> create_dirs(const std::string& dir) override {
    dirs_.insert(dir);
    return {};
  }
  Result<void> rename(const std::string& from, const std::string& to) override {
    CAIRN_TRY_VOID(link(from, to));
    return remove(from);
  }
  Result<void> link(const std::string& from, const std::string& to) override {
    CAIRN_TRY_VOID(status(from));
    files_[to] = files_.at(from);
    return {};
  }
  Result<void> remove(const std::string& path) override {
    if (files_.erase(path) + dirs_.erase(path) == 0) return Error{ErrorCode::kNotFound, path};
    return {};
  }
  Result<void> sync_dir(const std::string& /*dir*/) override { return {}; }
  Result<std::unique_ptr<FileLock>> lock(const std::string& /*path*/) override {
    return std::unique_ptr<FileLock>(std::make_unique<Lock>());
  }
  Result<uint64_t> free_bytes(const std::string& /*dir*/) override { return uint64_t{1} << 40; }

 private:
  class Lock final : public FileLock {};
  using Files = std::map<std::string, std::shared_ptr<std::string>>;
  Files files_;
  std::set<std::string> dirs_;
};

class OwnReader final : public AsyncReader {
 public:
  explicit OwnReader(Loop& loop) : inner_(loop, loop) {}
  void read(const File& file, uint64_t offset, std::span<char> out, Done done) override {
    inner_.read(file, offset, out, std::move(done));
  }

 private:
  BackgroundReader inner_;
};

class OwnWriter final : public DurableWriter {
 public:
  void write(File& file, uint64_t offset, std::string_view data, Done done) override {
    InlineDurableWriter().write(file, offset, data, std::move(done));
  }
};

class OwnRandom final : public Random {
 public:
  uint64_t next() override { return inner_.next(); }

 private:
  SeededRandom inner_{1};
};

class OwnCursor final : public TwoWayCursor {
 public:
  CursorState seek(std::string_view /*lower*/) override { return CursorState::kEnd; }
  CursorState next() override { return CursorState::kEnd; }
  const Row& row() const override { return row_; }
  const Error& error() const override { return RowCursor::error(); }
  CursorState seek_back(std::string_view /*upper*/) override { return CursorState::kEnd; }
  void prepare_seek(std::string_view /*key*/, int /*step*/) override {}

 private:
  Row row_;
};

struct Machine {
  OwnFileSystem fs;  // It outlives the tasks that are left in the loop.
  Loop loop;
  OwnReader reader{loop};
  OwnWriter writer;
  OwnRandom random;

  std::unique_ptr<TabletStore> open_store(const TabletStoreOptions& options = {}) {
    TabletStore::Environment env{};
    env.fs = &fs;
    env.background = &loop;
    env.loop = &loop;
    env.clock = &loop;
    env.reader = &reader;
    env.cached_reader = nullptr;
    env.wait_log_durable = [](RangeId, LogIndex, Task when_durable) { when_durable(); };
    env.on_no_space = [] { return false; };
    env.on_flushed = [](RangeId) {};
    env.on_corruption = [](RangeId, const Error&) { require(false); };
    env.on_fatal = [](const Error&) { require(false); };
    auto store = TabletStore::open(std::move(env), "/data/shard", "/data/sst", "/data/snap", options);
    require(store.has_value());
    return std::move(*store);
  }

  std::unique_ptr<SharedLog> open_log(LogRecovery& recovery) {
    SharedLog::Environment env{
        &fs, &writer, &loop, &loop, &loop, [](LogPosition) {}, [](const Error&) { require(false); }};
    auto log = SharedLog::open(std::move(env), "/data/log",
                               {.first_segment_bytes = 1U << 20, .segment_bytes = 1U << 20}, &recovery);
    require(log.has_value());
    return std::move(*log);
  }
};

}  // namespace cairn::released
