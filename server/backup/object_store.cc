#include "server/backup/object_store.h"

#include <fmt/format.h>
#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <system_error>

#include "base/text.h"
#include "server/backup/cipher.h"
#include "server/backup/group_access.h"
#include "storage/io/real_file_system.h"

namespace cairn::server::backup {
namespace {
using storage::join_path;

class DirectoryObjects final : public ObjectStore {
 public:
  explicit DirectoryObjects(std::string root) : root_(std::move(root)) {}

  Result<void> put(const std::string& name, std::string_view bytes, bool replace) override {
    return with_advice_for_writes(put_through_temp_file(name, bytes, replace));
  }

  Result<std::string> get(const std::string& name) override { return with_advice(read(name)); }
  Result<DetailedListing> list_details(const std::string& folder) override { return with_advice(list_files(folder)); }

  Result<void> remove(const std::string& name) override {
    const std::string path = join_path(root_, name);
    const Result<void> removed = fs_->remove(path);
    if (!removed)
      return removed.error().code == ErrorCode::kNotFound ? Result<void>() : with_advice_for_writes(removed);
    return fs_->sync_dir(storage::parent_dir(path));
  }

  std::optional<uint64_t> free_bytes() override {
    const Result<uint64_t> bytes = fs_->free_bytes(root_);
    return bytes ? std::optional(*bytes) : std::nullopt;
  }

 private:
  Result<std::string> read(const std::string& name) {
    const std::string path = join_path(root_, name);
    CAIRN_TRY(const storage::FileStatus status, fs_->status(path));
    if (status.bytes > kObjectBytesMax) return Error{ErrorCode::kCorruption, name + " is too large"};
    return storage::read_file(*fs_, path);
  }

  Result<DetailedListing> list_files(const std::string& folder) {
    const std::string dir = join_path(root_, folder);
    DetailedListing found;
    CAIRN_TRY(const bool exists, fs_->exists(dir));
    if (!exists) return found;
    CAIRN_TRY(const std::vector<std::string> names, fs_->list(dir));
    for (const std::string& name : names) {
      if (!is_cairn_object_name(name)) continue;
      const std::string path = join_path(dir, name);
      struct stat status {};
      if (::stat(path.c_str(), &status) != 0) {
        const int code = errno;
        if (code != ENOENT)
          return Error{ErrorCode::kIoError, "stat of " + path + ": " + std::generic_category().message(code)};
      } else if (S_ISREG(status.st_mode)) {
        found[name] = {.bytes = static_cast<uint64_t>(status.st_size),
                       .written_ms = static_cast<uint64_t>(std::max<time_t>(status.st_mtime, 0)) * 1000};
      }
    }
    return found;
  }

  template <class T>
  Result<T> with_advice(Result<T> done) const {
    if (done) return done;
    std::string& message = done.error().message;
    const auto is_caused_by = [&](int code) { return message.ends_with(std::generic_category().message(code)); };
    if (is_caused_by(EACCES) || is_caused_by(EPERM)) {
      message += fmt::format(
          ". This process has the user id {0}. All nodes need the same user id, or a common group that may write to "
          "the store: `chgrp -R GROUP {1}; chmod -R g+rwX {1}; find {1} -type d -exec chmod g+s {{}} +`",
          ::geteuid(), root_);
    }
    return done;
  }

  // The systemd unit makes all but a few folders read-only for the service, while a shell can write to them. Without
  // this advice the operator would look for the cause in the mounts.
  Result<void> with_advice_for_writes(Result<void> done) const {
    struct statvfs mount {};
    if (done || ::statvfs(root_.c_str(), &mount) != 0 || (mount.f_flag & ST_RDONLY) == 0)
      return with_advice(std::move(done));
    done.error().message += ". The folder is read-only for this process. Under systemd, add ReadWritePaths=" + root_ +
                            " to the section [Service] with `systemctl edit cairn`, and restart the node";
    return done;
  }

  Result<void> create_folder(const std::string& path, std::optional<gid_t> group) {
    if (!group) return fs_->create_dirs(path);
    CAIRN_TRY(const bool exists, fs_->exists(path));
    if (exists) return {};
    CAIRN_TRY_VOID(create_folder_for_group(path, *group));
    return fs_->sync_dir(root_);
  }

  // Writes through a uniquely named temporary file, because other nodes may write the same object. Garbage collection
  // removes abandoned ones.
  Result<void> put_through_temp_file(const std::string& name, std::string_view bytes, bool replace) {
    const std::string path = join_path(root_, name), folder = storage::parent_dir(path);
    CAIRN_TRY(const std::string mark, random_bytes(8));
    const std::string draft = join_path(root_, "drafts/" + to_hex(mark));
    const std::optional<gid_t> group = group_that_may_write(root_);
    for (const std::string& dir : {folder, storage::parent_dir(draft)}) CAIRN_TRY_VOID(create_folder(dir, group));
    Result<void> done = write(draft, bytes, group);
    if (done) done = replace ? fs_->rename(draft, path) : fs_->link(draft, path);
    if (!done && done.error().code == ErrorCode::kUnsupported) done = storage::rename_without_replacing(draft, path);
    if (!done || !replace) (void)fs_->remove(draft);
    if (!done && (replace || !fs_->exists(path).value_or(false))) return done;
    return fs_->sync_dir(folder);
  }

  Result<void> write(const std::string& path, std::string_view bytes, std::optional<gid_t> group) {
    CAIRN_TRY(const auto file, fs_->open(path, storage::OpenMode::kCreateNew));
    if (group) let_group_read(path, *group);
    CAIRN_TRY_VOID(file->write_at(0, bytes));
    return file->sync();
  }

  const std::string root_;
  const std::unique_ptr<storage::FileSystem> fs_ = storage::make_real_file_system();
};

}  // namespace

bool is_cairn_object_name(std::string_view name) {
  return name.find_first_not_of("0123456789abcdef-") == std::string_view::npos;
}

std::vector<Result<std::string>> ObjectStore::get_batch(std::span<const std::string> names) {
  std::vector<Result<std::string>> all;
  for (const std::string& name : names) all.push_back(get(name));
  return all;
}

Result<Listing> ObjectStore::list(const std::string& folder) {
  CAIRN_TRY(const DetailedListing objects, list_details(folder));
  Listing sizes;
  for (const auto& [name, object] : objects) sizes.emplace_hint(sizes.end(), name, object.bytes);
  return sizes;
}

Result<std::vector<std::string>> ObjectStore::find_archived(std::span<const std::string> /*names*/) {
  return std::vector<std::string>();
}

Result<std::optional<uint64_t>> ObjectStore::reported_lifetime_ms(const std::string& /*name*/) {
  return std::optional<uint64_t>();
}

// Never creates the directory, because that would hide an unmounted network share.
Result<std::unique_ptr<ObjectStore>> open_directory_object_store(const std::string& path) {
  CAIRN_TRY(const bool exists, storage::make_real_file_system()->exists(path));
  if (!exists) return Error{ErrorCode::kIoError, "there is no directory " + path};
  return std::unique_ptr<ObjectStore>(std::make_unique<DirectoryObjects>(path));
}

Result<void> sleep_unless_cancelled(uint64_t ms, const GoOn& check_cancelled) {
  constexpr uint64_t kLookMs = 50;
  for (; ms > 0; ms -= std::min(ms, kLookMs)) {
    CAIRN_TRY_VOID(check_cancelled());
    ::poll(nullptr, 0, static_cast<int>(std::min(ms, kLookMs)));
  }
  return check_cancelled();
}

}  // namespace cairn::server::backup
