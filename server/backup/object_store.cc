#include "server/backup/object_store.h"

#include <poll.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <algorithm>

#include "base/text.h"
#include "server/backup/cipher.h"
#include "storage/io/real_file_system.h"

namespace cairn::server::backup {
namespace {
using storage::join_path;

// Returns when the file was last written, or 0 if that is not known.
uint64_t modified_ms(const std::string& path) {
  struct stat status {};
  return ::stat(path.c_str(), &status) == 0 && status.st_mtime > 0 ? static_cast<uint64_t>(status.st_mtime) * 1000 : 0;
}

class DirectoryObjects final : public ObjectStore {
 public:
  explicit DirectoryObjects(std::string root) : root_(std::move(root)) {}

  Result<void> put(const std::string& name, std::string_view bytes, bool replace) override {
    return with_read_only_hint(put_through_temp_file(name, bytes, replace));
  }

  Result<std::string> get(const std::string& name) override {
    const std::string path = join_path(root_, name);
    CAIRN_TRY(const storage::FileStatus status, fs_->status(path));
    if (status.bytes > kObjectBytesMax) return Error{ErrorCode::kCorruption, name + " is too large"};
    return storage::read_file(*fs_, path);
  }

  Result<DetailedListing> list_details(const std::string& folder) override {
    const std::string dir = join_path(root_, folder);
    DetailedListing found;
    CAIRN_TRY(const bool exists, fs_->exists(dir));
    if (!exists) return found;
    CAIRN_TRY(const std::vector<std::string> names, fs_->list(dir));
    for (const std::string& name : names) {
      const auto status = fs_->status(join_path(dir, name));
      if (!status && status.error().code != ErrorCode::kNotFound) return status.error();
      if (status) found[name] = {.bytes = status->bytes, .written_ms = modified_ms(join_path(dir, name))};
    }
    return found;
  }

  Result<void> remove(const std::string& name) override {
    const std::string path = join_path(root_, name);
    const Result<void> removed = fs_->remove(path);
    if (!removed) return removed.error().code == ErrorCode::kNotFound ? Result<void>() : with_read_only_hint(removed);
    return fs_->sync_dir(storage::parent_dir(path));
  }

  std::optional<uint64_t> free_bytes() override {
    const Result<uint64_t> bytes = fs_->free_bytes(root_);
    return bytes ? std::optional(*bytes) : std::nullopt;
  }

 private:
  // The systemd unit makes all but a few folders read-only for the service, while a shell can write to them. Without
  // this advice the operator would look for the cause in the mounts.
  Result<void> with_read_only_hint(Result<void> done) const {
    struct statvfs mount {};
    if (done || ::statvfs(root_.c_str(), &mount) != 0 || (mount.f_flag & ST_RDONLY) == 0) return done;
    done.error().message += ". The folder is read-only for this process. Under systemd, add ReadWritePaths=" + root_ +
                            " to the section [Service] with `systemctl edit cairn`, and restart the node";
    return done;
  }

  // Writes through a uniquely named temporary file, because other nodes may write the same object. Garbage collection
  // removes abandoned ones.
  Result<void> put_through_temp_file(const std::string& name, std::string_view bytes, bool replace) {
    const std::string path = join_path(root_, name), folder = storage::parent_dir(path);
    CAIRN_TRY(const std::string mark, random_bytes(8));
    const std::string draft = join_path(root_, "drafts/" + to_hex(mark));
    for (const std::string& dir : {folder, storage::parent_dir(draft)}) CAIRN_TRY_VOID(fs_->create_dirs(dir));
    Result<void> done = write(draft, bytes);
    if (done) done = replace ? fs_->rename(draft, path) : fs_->link(draft, path);
    if (!done && done.error().code == ErrorCode::kUnsupported) done = storage::rename_without_replacing(draft, path);
    if (!done || !replace) (void)fs_->remove(draft);
    if (!done && (replace || !fs_->exists(path).value_or(false))) return done;
    return fs_->sync_dir(folder);
  }

  Result<void> write(const std::string& path, std::string_view bytes) {
    CAIRN_TRY(const auto file, fs_->open(path, storage::OpenMode::kCreateNew));
    CAIRN_TRY_VOID(file->write_at(0, bytes));
    return file->sync();
  }

  const std::string root_;
  const std::unique_ptr<storage::FileSystem> fs_ = storage::make_real_file_system();
};

}  // namespace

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
