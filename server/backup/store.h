// A store of backups: chunks named by their content, and documents, all checked and perhaps encrypted
// (docs/internals/formats/backups.md).
#pragma once

#include <set>
#include <vector>

#include "config/backup_stores.h"
#include "server/backup/object_store.h"

namespace cairn::server::backup {

inline constexpr size_t kChunkBytes = size_t{16} << 20;

// Adds checksums, encryption and ownership to an ObjectStore.
// Invariants: only the cluster that has begun a store can open it for writing. A read returns the bytes that were
// written, or fails. Equal content gets an equal chunk name, so backups share their chunks.
// Every call may block. Thread safety: one thread at a time.
class Store {
 public:
  // Says what a writer does if the directory or bucket holds no store yet.
  enum class IfEmpty : uint8_t { kFail, kBegin };
  // `writer_cluster_id` is the id of the cluster that will write, or empty for reading only. Errors: kNotFound if the
  // directory or bucket holds no store, and kInvalidArgument if the key is wrong or the store belongs to another
  // cluster.
  static Result<Store> open(const config::NamedStore& named, const config::BackupSettings& settings,
                            std::string_view writer_cluster_id, const Clock& clock, GoOn check_cancelled,
                            IfEmpty if_empty = IfEmpty::kFail);

  const std::string& name() const { return name_; }
  const std::string& place() const { return place_; }
  const std::string& id() const { return id_; }  // The id is random, and tells this store from every other.
  bool encrypted() const { return !cipher_key_.empty(); }
  ObjectStore& objects() const { return *objects_; }
  const GoOn& go_on() const { return go_on_; }

  // Writes both copies of the store's label again, so that a lifecycle rule counts their age from now, and gives the
  // backup `backup_id` a copy of its own. Requires: the store is open for writing.
  Result<void> renew_label_for_backup(const std::string& backup_id) const;

  // Fails with kObjectLocked only if the locked object has another content.
  Result<void> put(const std::string& name, std::string_view document) const;
  Result<std::string> get(const std::string& name) const;
  // Reads many documents, several at once. An error of `visit` ends the reading.
  using Visit = std::function<Result<void>(const std::string& name, Result<std::string> document)>;
  Result<void> get_each(std::span<const std::string> names, const Visit& visit) const;

  std::string content_hash_name(std::string_view bytes) const;
  uint64_t size_with_cipher_overhead(uint64_t chunk_bytes) const;
  Result<void> put_chunk(const std::string& name, std::string_view bytes) const;
  // Reads and checks a chunk. If it is damaged, that is noted in the store.
  Result<std::string> get_chunk(const std::string& name) const;
  // Lists the chunks, without those that are known to be damaged.
  Result<DetailedListing> list_intact_chunks() const;
  // Lists the intact chunks that a new backup may rely on. If a lifecycle rule deletes old objects, these are the
  // chunks that have at least half of their lifetime left. Under S3 Object Lock, they also have at least half of the
  // period left that `new_object` has got, which the backup has just written. The backup uploads the others again.
  Result<DetailedListing> list_reusable_chunks(const std::string& new_object) const;
  // Finds out which of the named chunks are in an archive tier that a listing does not show, and gives them the size
  // kArchivedObject. Whoever relies on a listed chunk must call this first.
  Result<void> detect_archived_chunks(DetailedListing& chunks, std::span<const std::string> names) const;
  // Marks a chunk or a backup as damaged in the store. A reader may lack the right to write that mark.
  void mark_chunk_as_corrupt(const std::string& name) const;

  // Deletes chunks. The storage service may carry out a deletion long after another node has taken over the job. So the
  // names are first recorded as condemned, and stay so unless every deletion was answered. No new backup may rely on a
  // condemned name. Returns the bytes that a lock protects for now.
  Result<uint64_t> remove_chunks(const std::vector<std::string>& names) const;
  Result<std::set<std::string>> chunks_pending_deletion() const;

 private:
  Result<void> drop_chunks_with_short_locks(DetailedListing& chunks, const std::string& new_object) const;
  Result<std::string> decrypt_or_verify(const std::string& name, Result<std::string> sealed) const;
  Result<std::optional<uint64_t>> shortest_lifetime_ms(const DetailedListing& chunks) const;
  Result<void> remove_old_condemned_lists() const;
  Result<void> read_or_create_label(const std::vector<std::string>& keys, std::string_view writer, IfEmpty if_empty);
  Result<void> read_and_repair_label(const std::vector<std::string>& keys, std::string_view writer);
  Result<void> decode_and_check_label(std::string_view label, const std::vector<std::string>& keys,
                                      std::string_view writer);
  Result<void> open_label_of_newest_backup(const std::vector<std::string>& keys, std::string_view writer);
  Result<void> write_label(const std::vector<std::string>& keys, std::string_view secret, bool replace);

  std::unique_ptr<ObjectStore> objects_;
  GoOn go_on_;
  const Clock* clock_ = nullptr;
  uint64_t expire_after_ms_ = 0;  // The value of backup.expire_after.
  std::string label_;             // The bytes of the label, as they are stored.
  std::string name_, place_, id_, cluster_, cipher_key_, naming_key_;
};

// Returns the store called `name`, or the first store if `name` is empty.
Result<config::NamedStore> find_store(const config::BackupSettings& settings, std::string_view name);

}  // namespace cairn::server::backup
