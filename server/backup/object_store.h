// A place that keeps bytes by name: a directory, or a part of an S3 bucket.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/result.h"

namespace cairn {
class Clock;
namespace config {
struct BackupSettings;
struct NamedStore;
}  // namespace config
}  // namespace cairn

namespace cairn::server::backup {

inline constexpr size_t kObjectBytesMax = size_t{256} << 20;

// Replaces the size in a Listing for an object in an archive storage class, which must be restored before it can be
// read.
inline constexpr uint64_t kArchivedObject = UINT64_MAX;
inline constexpr size_t kReadsAtOnce = 16;

// Whether Cairn may have made an object of this name in a folder. Listings leave out all others, such as the `@eaDir`
// of a NAS or the `.nfs` files of a client, so that nothing reads, counts or removes them.
bool is_cairn_object_name(std::string_view name);

// The names in a folder, each with the size of its object.
using Listing = std::map<std::string, uint64_t, std::less<>>;

struct ListedObject {
  uint64_t bytes = 0;
  uint64_t written_ms = 0;       // 0 if the time is not known.
  bool may_be_archived = false;  // Only ObjectStore::find_archived() can tell whether the object is readable.
};
using DetailedListing = std::map<std::string, ListedObject, std::less<>>;

// The time in which S3 Object Lock protects a version of an object.
struct ObjectLock {
  uint64_t written_ms = 0, until_ms = 0;
};

// The error of put() and remove() if the storage service forbids changing an existing object, usually up to some age.
inline constexpr ErrorCode kObjectLocked = ErrorCode::kAlreadyExists;
inline bool is_locked(const Result<void>& result) { return !result && result.error().code == kObjectLocked; }

// A cancellation check. Long operations call it regularly, and stop if it returns an error.
using GoOn = std::function<Result<void>()>;

// Names are NAME or FOLDER/NAME, and need no escapes. Every call may block. Thread safety: one thread at a time.
class ObjectStore {
 public:
  virtual ~ObjectStore() = default;
  // Writes an object atomically and durably. Without `replace`, an existing object stays as it is.
  virtual Result<void> put(const std::string& name, std::string_view bytes, bool replace) = 0;
  virtual Result<std::string> get(const std::string& name) = 0;  // Fails with kNotFound if there is no such object.
  // Reads at most kReadsAtOnce objects, in parallel where that is faster. Several threads may then call the store's
  // GoOn.
  virtual std::vector<Result<std::string>> get_batch(std::span<const std::string> names);
  Result<Listing> list(const std::string& folder);
  virtual Result<DetailedListing> list_details(const std::string& folder) = 0;
  // Returns those of the objects that have moved to an archive tier or have vanished. It costs one request for each.
  virtual Result<std::vector<std::string>> find_archived(std::span<const std::string> names);
  // The age at which a lifecycle rule will delete the object, if the storage service reports such a rule.
  virtual Result<std::optional<uint64_t>> reported_lifetime_ms(const std::string& name);
  // Returns nothing if the storage service reports no lock of the object.
  virtual Result<std::optional<ObjectLock>> reported_lock(const std::string& /*name*/) {
    return std::optional<ObjectLock>();
  }
  virtual Result<void> remove(const std::string& name) = 0;  // Succeeds also if there is no such object.
  // Whether a request of remove() has got no answer, so that the storage service may still delete the object at any
  // time.
  virtual bool has_unanswered_removal() const { return false; }
  virtual std::optional<uint64_t> free_bytes() = 0;  // Returns nothing if the free space is not known.
};

Result<std::unique_ptr<ObjectStore>> open_directory_object_store(const std::string& path);
// Opens a store in an S3 bucket. While a request waits, `check_cancelled` is called repeatedly and may cancel it.
Result<std::unique_ptr<ObjectStore>> open_bucket(const config::NamedStore& store,
                                                 const config::BackupSettings& settings, const Clock& clock,
                                                 GoOn check_cancelled);

Result<void> sleep_unless_cancelled(uint64_t ms, const GoOn& check_cancelled);

}  // namespace cairn::server::backup
