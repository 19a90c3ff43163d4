#include "server/backup/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <ranges>

#include "base/assert.h"
#include "base/clock.h"
#include "base/codec.h"
#include "base/fields.h"
#include "base/text.h"
#include "config/node_config.h"
#include "config/text.h"
#include "server/backup/cipher.h"
#include "server/backup/object_removal.h"

namespace cairn::server::backup {
namespace {

constexpr std::string_view kLabelName = "cairn-store", kLabelCopyName = "cairn-store.copy", kLabelMagic = "CIRNSTOR";
constexpr uint8_t kStoreFormat = 1, kCondemnedFormat = 1;
constexpr size_t kStoreIdBytes = 16;

Error store_settings_error(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

std::string with_hmac_appended(std::string_view name, std::string_view bytes) {
  return std::string(bytes) + hmac_sha256(name, bytes);
}

Result<std::string> verify_and_strip_hmac(std::string_view name, std::string bytes) {
  const size_t length = bytes.size() - std::min(bytes.size(), kDigestBytes);
  if (bytes.substr(length) != hmac_sha256(name, std::string_view(bytes).substr(0, length)))
    return Error{ErrorCode::kCorruption, std::string(name) + " is corrupt"};
  bytes.resize(length);
  return bytes;
}

bool is_missing_or_corrupt(const Error& error) {
  return error.code == ErrorCode::kNotFound || error.code == ErrorCode::kCorruption;
}

// A lock may keep a copy of the label as it is. That does no harm, because each backup has a copy of its own.
Result<void> put_label_unless_locked(ObjectStore& objects, std::string_view name, std::string_view label) {
  const Result<void> written = objects.put(std::string(name), label, true);
  return is_locked(written) ? Result<void>() : written;
}

// All copies of the label have the same bytes.
Result<std::string> load_store_label_object(ObjectStore& objects, std::string_view name) {
  CAIRN_TRY(std::string stored, objects.get(std::string(name)));
  return verify_and_strip_hmac(kLabelName, std::move(stored));
}

// Returns the copy of the label that the newest backup carries, or else that of an older one. The copy of a deleted
// backup does not count, because the store may have been emptied by hand.
Result<std::string> load_label_of_newest_backup(ObjectStore& objects) {
  CAIRN_TRY(const Listing backups, objects.list("backups"));
  CAIRN_TRY(const Listing labels, objects.list("labels"));
  for (const auto& [id, bytes] : std::views::reverse(labels)) {
    if (!backups.contains(id)) continue;
    Result<std::string> label = load_store_label_object(objects, "labels/" + id);
    if (label || !is_missing_or_corrupt(label.error())) return label;
  }
  return Error{ErrorCode::kNotFound, "no backup has a copy of the label"};
}

// Returns the size of unneeded chunks that a lock protects. Those of a recent job that failed are no problem. But it is
// an error if a chunk is older than every backup, because the lock then outlasts the retention.
Result<uint64_t> measure_locked_chunks(ObjectStore& objects, const DetailedListing& locked) {
  if (locked.empty()) return 0;
  CAIRN_TRY(const DetailedListing backups, objects.list_details("backups"));
  uint64_t oldest_backup_ms = UINT64_MAX, bytes = 0;
  for (const auto& [id, manifest] : backups) oldest_backup_ms = std::min(oldest_backup_ms, manifest.written_ms);
  for (const auto& [name, chunk] : locked) {
    if (chunk.written_ms < oldest_backup_ms)
      return Error{kObjectLocked,
                   fmt::format("a lock protects chunks that no backup needs ({} in all)", locked.size())};
    bytes += chunk.bytes != kArchivedObject ? chunk.bytes : 0;
  }
  return bytes;
}

Result<std::vector<std::string>> read_key_file(const std::string& path) {
  std::vector<std::string> keys;
  if (path.empty()) return keys;
  Result<std::string> text = config::read_text(path);
  if (!text) return with_context(text.error(), path);
  std::ranges::replace(*text, '\n', ' ');
  const Error malformed = store_settings_error(path + " must have keys of 64 hexadecimal digits, one in a line");
  for (const std::string& line : config::items_of(*text)) {
    const std::optional<std::string> key = from_hex(line);
    if (!key || key->size() != kKeyBytes) return malformed;
    keys.push_back(*key);
  }
  if (keys.empty()) return malformed;
  return keys;
}

}  // namespace

Result<config::NamedStore> find_store(const config::BackupSettings& settings, std::string_view name) {
  CAIRN_TRY(const std::vector<config::NamedStore> stores, config::parse_stores(settings.stores));
  if (stores.empty()) return store_settings_error("backup.stores names no store");
  const auto found = name.empty() ? stores.begin() : std::ranges::find(stores, name, &config::NamedStore::name);
  if (found == stores.end()) return store_settings_error(fmt::format("backup.stores has no store '{}'", name));
  return *found;
}

Result<Store> Store::open(const config::NamedStore& named, const config::BackupSettings& settings,
                          std::string_view writer_cluster_id, const Clock& clock, GoOn check_cancelled,
                          IfEmpty if_empty) {
  Store store;
  store.name_ = named.name;
  store.place_ = named.place;
  store.go_on_ = std::move(check_cancelled);
  store.clock_ = &clock;
  store.expire_after_ms_ = settings.expire_after / kMillisecond;
  const auto open = [&]() -> Result<void> {
    CAIRN_TRY(const std::vector<std::string> keys, read_key_file(settings.key_file));
    CAIRN_TRY(store.objects_, named.is_directory() ? open_directory_object_store(named.place)
                                                   : open_bucket(named, settings, clock, store.go_on_));
    return store.read_or_create_label(keys, writer_cluster_id, if_empty);
  };
  if (const Result<void> opened = open(); !opened) return with_context(opened.error(), "store " + named.name);
  return store;
}

Result<void> Store::read_or_create_label(const std::vector<std::string>& keys, std::string_view writer,
                                         IfEmpty if_empty) {
  const Result<void> read = read_and_repair_label(keys, writer);
  if (!read && read.error().code == ErrorCode::kInvalidArgument && open_label_of_newest_backup(keys, writer)) return {};
  if (read || !is_missing_or_corrupt(read.error())) return read;
  CAIRN_TRY(const Listing backups, objects_->list("backups"));
  if (!backups.empty()) {
    // Only encrypted backups need the label to be read. A writer needs it to know whose store this is.
    const auto opens = [&](const auto& backup) { return get("backups/" + backup.first).has_value(); };
    if (writer.empty() && keys.empty() && (opens(*backups.begin()) || opens(*backups.rbegin()))) return {};
    if (read.error().code == ErrorCode::kCorruption) return read;
    return Error{ErrorCode::kCorruption, fmt::format("it has lost its files {} and {}", kLabelName, kLabelCopyName)};
  }
  if (read.error().code == ErrorCode::kCorruption) return read;
  if (writer.empty() || if_empty == IfEmpty::kFail)
    return Error{ErrorCode::kNotFound, "no backup was ever written there"};
  cluster_ = writer;
  CAIRN_TRY(id_, random_bytes(kStoreIdBytes));
  CAIRN_TRY(const std::string secret, random_bytes(kKeyBytes));
  CAIRN_TRY_VOID(write_label(keys, secret, false));
  return read_and_repair_label(keys, writer);  // Another node may have been first.
}

// If a lock has kept the shared labels from a key rotation, only the labels of later backups have the new key.
Result<void> Store::open_label_of_newest_backup(const std::vector<std::string>& keys, std::string_view writer) {
  const std::string id = id_;
  CAIRN_TRY(const std::string label, load_label_of_newest_backup(*objects_));
  CAIRN_TRY_VOID(decode_and_check_label(label, keys, ""));
  if (id_ != id) return store_settings_error("the newest backup belongs to another store");
  CAIRN_TRY_VOID(decode_and_check_label(label, keys, writer));
  if (writer.empty()) return {};
  // The writer may be about to delete the only backup whose label has the new key.
  CAIRN_TRY_VOID(put_label_unless_locked(*objects_, kLabelName, label_));
  return put_label_unless_locked(*objects_, kLabelCopyName, label_);
}

Result<void> Store::write_label(const std::vector<std::string>& keys, std::string_view secret, bool replace) {
  std::string label(kLabelMagic), wrapped;
  if (!keys.empty()) {
    CAIRN_TRY(wrapped, encrypt(keys.front(), id_ + cluster_, secret));
  }
  put_u8(label, kStoreFormat);
  for (const std::string& field : {id_, cluster_, wrapped}) put_bytes(label, field);
  label_ = with_hmac_appended(kLabelName, label);
  if (!replace) return objects_->put(std::string(kLabelName), label_, false);
  CAIRN_TRY_VOID(put_label_unless_locked(*objects_, kLabelName, label_));
  return put_label_unless_locked(*objects_, kLabelCopyName, label_);
}

// After a key rotation the copies of the older backups are replaced too, so that the old key opens none of them. The
// newest of them shows whether that is needed, so it is replaced last.
Result<void> Store::renew_label_for_backup(const std::string& backup_id) const {
  CAIRN_ASSERT(!label_.empty());
  // A bucket may forbid overwriting an object. The backup does not depend on these two, because it has its own copy.
  for (const std::string_view shared : {kLabelName, kLabelCopyName}) {
    CAIRN_TRY_VOID(go_on_());
    (void)objects_->put(std::string(shared), label_, true);
  }
  std::vector<std::string> names;
  CAIRN_TRY(const Listing labels, encrypted() ? objects_->list("labels") : Listing());
  if (!labels.empty()) {
    const Result<std::string> newest = objects_->get("labels/" + labels.rbegin()->first);
    if (!newest && !is_missing_or_corrupt(newest.error())) return newest.error();
    if (!newest || *newest != label_) {
      for (const auto& [id, bytes] : labels) names.push_back("labels/" + id);
    }
  }
  for (const std::string& name : names) {
    CAIRN_TRY_VOID(go_on_());
    const Result<void> written = objects_->put(name, label_, true);
    if (is_locked(written)) break;  // The younger ones are locked too.
    CAIRN_TRY_VOID(written);
  }
  CAIRN_TRY_VOID(go_on_());
  return put_label_unless_locked(*objects_, "labels/" + backup_id, label_);
}

// The store's label file exists twice, and each backup has a copy too. Any of them suffices. A writer repairs the first
// two.
Result<void> Store::read_and_repair_label(const std::vector<std::string>& keys, std::string_view writer) {
  const Result<std::string> first = load_store_label_object(*objects_, kLabelName);
  if (first && writer.empty()) return decode_and_check_label(*first, keys, writer);
  if (!first && !is_missing_or_corrupt(first.error())) return first.error();
  const Result<std::string> copy = load_store_label_object(*objects_, kLabelCopyName);
  if (!copy && !is_missing_or_corrupt(copy.error())) return copy.error();
  if (!first && !copy) {
    const Result<std::string> carried = load_label_of_newest_backup(*objects_);
    if (!carried) return is_missing_or_corrupt(carried.error()) ? first.error() : carried.error();
    CAIRN_TRY_VOID(decode_and_check_label(*carried, keys, writer));
    return writer.empty() ? Result<void>() : put_label_unless_locked(*objects_, kLabelName, label_);
  }
  const std::string& label = first ? *first : *copy;
  CAIRN_TRY_VOID(decode_and_check_label(label, keys, writer));
  if (writer.empty() || (first && copy && *first == *copy)) return {};
  // decode_and_check_label() writes both copies anew when it changes the key.
  const Result<std::string> present = load_store_label_object(*objects_, kLabelName);
  if (present && *present != label) return {};
  return put_label_unless_locked(*objects_, first ? kLabelCopyName : kLabelName, label_);
}

Result<void> Store::decode_and_check_label(std::string_view label, const std::vector<std::string>& keys,
                                           std::string_view writer) {
  label_ = with_hmac_appended(kLabelName, label);
  Decoder in(label);
  const bool known = in.raw(kLabelMagic.size()) == kLabelMagic && in.u8() == kStoreFormat;
  id_ = in.bytes();
  cluster_ = in.bytes();
  const std::string_view wrapped = in.bytes();
  if (!known || !in.ok()) return Error{ErrorCode::kUnsupported, "a later version of Cairn has made it"};
  if (!writer.empty() && writer != cluster_) {
    return store_settings_error(fmt::format(
        "it belongs to the cluster {}. This one can read it, and needs another store to write to", to_hex(cluster_)));
  }
  if (wrapped.empty() != keys.empty()) {
    return store_settings_error(keys.empty() ? "it is encrypted, and backup.key_file is not set"
                                             : "backup.key_file is set, and the store was made without encryption");
  }
  for (const std::string& key : keys) {
    const Result<std::string> secret = decrypt(key, id_ + cluster_, wrapped);
    if (!secret) continue;
    cipher_key_ = hmac_sha256(*secret, "cipher");
    naming_key_ = hmac_sha256(*secret, "names");
    return writer.empty() || key == keys.front() ? Result<void>() : write_label(keys, *secret, true);
  }
  return keys.empty() ? Result<void>() : store_settings_error("wrong key: none in backup.key_file opens it");
}

Result<void> Store::put(const std::string& name, std::string_view document) const {
  CAIRN_TRY(const std::string sealed,
            encrypted() ? encrypt(cipher_key_, name, document) : with_hmac_appended(name, document));
  CAIRN_TRY_VOID(go_on_());
  Result<void> written = objects_->put(name, sealed, true);
  if (!is_locked(written)) return written;
  // An earlier try, whose answer was lost, may have written the object.
  const Result<std::string> present = get(name);
  return present && *present == document ? Result<void>() : written;
}

Result<std::string> Store::get(const std::string& name) const { return decrypt_or_verify(name, objects_->get(name)); }

Result<std::string> Store::decrypt_or_verify(const std::string& name, Result<std::string> sealed) const {
  if (!sealed) return sealed;
  return encrypted() ? decrypt(cipher_key_, name, *sealed) : verify_and_strip_hmac(name, std::move(*sealed));
}

Result<void> Store::get_each(std::span<const std::string> names, const Visit& visit) const {
  while (!names.empty()) {
    CAIRN_TRY_VOID(go_on_());
    const auto some = names.first(std::min(kReadsAtOnce, names.size()));
    std::vector<Result<std::string>> sealed = objects_->get_batch(some);
    for (size_t at = 0; at < some.size(); ++at)
      CAIRN_TRY_VOID(visit(some[at], decrypt_or_verify(some[at], std::move(sealed[at]))));
    names = names.subspan(some.size());
  }
  return {};
}

std::string Store::content_hash_name(std::string_view bytes) const {
  return to_hex(encrypted() ? hmac_sha256(naming_key_, bytes) : sha256(bytes));
}

uint64_t Store::size_with_cipher_overhead(uint64_t chunk_bytes) const {
  return chunk_bytes + (encrypted() ? kCipherExtraBytes : 0);
}

Result<void> Store::put_chunk(const std::string& name, std::string_view bytes) const {
  const std::string object = "chunks/" + name;
  if (!encrypted()) return objects_->put(object, bytes, true);
  CAIRN_TRY(const std::string sealed, encrypt(cipher_key_, object, bytes));
  CAIRN_TRY_VOID(go_on_());
  return objects_->put(object, sealed, true);
}

Result<std::string> Store::get_chunk(const std::string& name) const {
  CAIRN_TRY_VOID(go_on_());
  const std::string object = "chunks/" + name;
  Result<std::string> bytes = encrypted() ? get(object) : objects_->get(object);
  if (bytes && !encrypted() && content_hash_name(*bytes) != name.substr(0, name.find('-')))
    bytes = Error{ErrorCode::kCorruption, object + " is corrupt"};
  if (!bytes && bytes.error().code == ErrorCode::kCorruption) mark_chunk_as_corrupt(name);
  return bytes;
}

void Store::mark_chunk_as_corrupt(const std::string& name) const { (void)objects_->put("damaged/" + name, "!", true); }

// A corruption mark is removed if its chunk is readable again. Garbage collection removes the marks of unused chunks.
Result<DetailedListing> Store::list_intact_chunks() const {
  CAIRN_TRY(DetailedListing chunks, objects_->list_details("chunks"));
  CAIRN_TRY(const Listing damaged, objects_->list("damaged"));
  for (const auto& [name, bytes] : damaged) {
    const auto chunk = chunks.find(name);
    if (chunk == chunks.end()) continue;
    if (get_chunk(name)) {
      (void)objects_->remove("damaged/" + name);
      continue;
    }
    CAIRN_TRY_VOID(detect_archived_chunks(chunks, std::span(&name, 1)));
    if (chunk->second.bytes != kArchivedObject) chunks.erase(chunk);
  }
  return chunks;
}

Result<void> Store::detect_archived_chunks(DetailedListing& chunks, std::span<const std::string> names) const {
  constexpr std::string_view kFolder = "chunks/";
  std::vector<std::string> doubtful;
  for (const std::string& name : names) {
    const auto chunk = chunks.find(name);
    if (chunk != chunks.end() && std::exchange(chunk->second.may_be_archived, false))
      doubtful.push_back(std::string(kFolder) + name);
  }
  CAIRN_TRY(const std::vector<std::string> archived, objects_->find_archived(doubtful));
  for (const std::string& object : archived) chunks.at(object.substr(kFolder.size())).bytes = kArchivedObject;
  return {};
}

// A rule may be limited to objects above or below some size, so this asks about the smallest and the largest chunk.
Result<std::optional<uint64_t>> Store::shortest_lifetime_ms(const DetailedListing& chunks) const {
  std::optional<uint64_t> shortest = expire_after_ms_ != 0 ? std::optional(expire_after_ms_) : std::nullopt;
  const auto size_of = [](const DetailedListing::value_type& chunk) { return chunk.second.bytes; };
  auto readable = chunks | std::views::filter([&](const auto& chunk) { return size_of(chunk) != kArchivedObject; });
  if (readable.empty()) return shortest;
  const auto [smallest, largest] = std::ranges::minmax_element(readable, {}, size_of);
  for (const std::string& name : std::set{smallest->first, largest->first}) {
    CAIRN_TRY(const std::optional<uint64_t> reported, objects_->reported_lifetime_ms("chunks/" + name));
    if (reported) shortest = std::min(*reported, shortest.value_or(UINT64_MAX));
  }
  return shortest;
}

// A lock counts from the upload of each object. The bucket's period may have been shorter or absent then, so the age of
// a chunk does not tell. A binary search finds the oldest chunk whose lock lasts long enough. That is exact only if the
// period has never been shortened, so the upload asks again about each chunk that it reuses.
Result<void> Store::drop_chunks_with_short_locks(DetailedListing& chunks, const std::string& new_object) const {
  CAIRN_TRY(const std::optional<ObjectLock> full,
            chunks.empty() ? std::optional<ObjectLock>() : objects_->reported_lock(new_object));
  if (!full) return {};
  // If a date cannot be read, nothing is trusted to last.
  const bool is_readable = full->written_ms != 0 && full->until_ms > full->written_ms;
  const uint64_t needed_ms = is_readable ? std::midpoint(full->written_ms, full->until_ms) : UINT64_MAX;
  std::vector<std::pair<uint64_t, std::string>> by_age;
  for (const auto& [name, chunk] : chunks) by_age.emplace_back(chunk.written_ms, name);
  std::ranges::sort(by_age);
  size_t low = 0;
  for (size_t high = by_age.size(); low < high;) {
    const size_t middle = std::midpoint(low, high);
    CAIRN_TRY(const std::optional<ObjectLock> lock, objects_->reported_lock("chunks/" + by_age[middle].second));
    if (lock && lock->until_ms >= needed_ms) {
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  for (const auto& [written_ms, name] : std::span(by_age).first(low)) chunks.erase(name);
  return {};
}

Result<DetailedListing> Store::list_reusable_chunks(const std::string& new_object) const {
  CAIRN_TRY(DetailedListing chunks, list_intact_chunks());
  CAIRN_TRY_VOID(drop_chunks_with_short_locks(chunks, new_object));
  CAIRN_TRY(const std::optional<uint64_t> lifetime_ms, shortest_lifetime_ms(chunks));
  if (!lifetime_ms) return chunks;
  const uint64_t now_ms = clock_->wall_ms();
  std::erase_if(chunks, [&](const auto& chunk) {
    return chunk.second.written_ms == 0 || chunk.second.written_ms + *lifetime_ms / 2 < now_ms;
  });
  return chunks;
}

// The lease is checked after writing the list of chunks and before each deletion. So any later job is sure to see the
// list.
Result<uint64_t> Store::remove_chunks(const std::vector<std::string>& names) const {
  CAIRN_TRY_VOID(remove_old_condemned_lists());
  if (names.empty()) return 0;
  CAIRN_TRY(const std::string mark, random_bytes(8));
  const std::string list = "condemned/" + to_hex(mark);
  CAIRN_TRY_VOID(put(list, cairn::encode_fields(kCondemnedFormat, names)));
  const Result<DetailedListing> locked = remove_unless_locked(*objects_, "chunks", names, go_on_);
  if (!objects_->has_unanswered_removal()) (void)objects_->remove(list);
  if (!locked) return locked.error();
  return measure_locked_chunks(*objects_, *locked);
}

// A list stays if a deletion got no answer, or if a lock protects the list. S3 rejects a request 15 minutes after it
// was signed, so no deletion is pending a day later.
Result<void> Store::remove_old_condemned_lists() const {
  constexpr uint64_t kDeletionDelayMaxMs = uint64_t{24} * 3600 * 1000;
  CAIRN_TRY(const DetailedListing lists, objects_->list_details("condemned"));
  std::vector<std::string> old;
  for (const auto& [name, list] : lists) {
    if (list.written_ms != 0 && list.written_ms + kDeletionDelayMaxMs < clock_->wall_ms()) old.push_back(name);
  }
  CAIRN_TRY_VOID(remove_unless_locked(*objects_, "condemned", old, go_on_));
  return {};
}

Result<std::set<std::string>> Store::chunks_pending_deletion() const {
  CAIRN_TRY(const Listing listed, objects_->list("condemned"));
  std::vector<std::string> lists;
  for (const auto& [name, bytes] : listed) lists.push_back("condemned/" + name);
  std::set<std::string> condemned;
  const auto add = [&](const std::string& /*list*/, const Result<std::string>& bytes) -> Result<void> {
    // A list that was lost or archived must not end all later backups.
    if (!bytes) return is_missing_or_corrupt(bytes.error()) ? Result<void>() : bytes.error();
    if (const auto names = cairn::decode_fields<std::vector<std::string>>(kCondemnedFormat, *bytes))
      condemned.insert(names->begin(), names->end());
    return {};
  };
  CAIRN_TRY_VOID(get_each(lists, add));
  return condemned;
}

}  // namespace cairn::server::backup
