#include "server/backup/store.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "base/assert.h"
#include "base/clock.h"
#include "base/codec.h"
#include "base/fields.h"
#include "base/text.h"
#include "config/node_config.h"
#include "server/backup/cipher.h"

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

Result<std::vector<std::string>> read_key_file(const std::string& path) {
  std::vector<std::string> keys;
  if (path.empty()) return keys;
  CAIRN_TRY(std::string text, read_small_text_file(path));
  std::ranges::replace_if(
      text, [](char c) { return c == '\n' || c == '\r'; }, ' ');
  const Error malformed = store_settings_error(path + " must have keys of 64 hexadecimal digits, one in a line");
  for (const std::string& line : config::items_of(text)) {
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

Result<void> Store::write_label(const std::vector<std::string>& keys, std::string_view secret, bool replace) {
  std::string label(kLabelMagic), wrapped;
  if (!keys.empty()) {
    CAIRN_TRY(wrapped, encrypt(keys.front(), id_ + cluster_, secret));
  }
  put_u8(label, kStoreFormat);
  for (const std::string& field : {id_, cluster_, wrapped}) put_bytes(label, field);
  label_ = with_hmac_appended(kLabelName, label);
  CAIRN_TRY_VOID(objects_->put(std::string(kLabelName), label_, replace));
  return replace ? objects_->put(std::string(kLabelCopyName), label_, true) : Result<void>();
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
  names.push_back("labels/" + backup_id);
  for (const std::string& name : names) {
    CAIRN_TRY_VOID(go_on_());
    CAIRN_TRY_VOID(objects_->put(name, label_, true));
  }
  return {};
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
    return writer.empty() ? Result<void>() : objects_->put(std::string(kLabelName), label_, true);
  }
  const std::string& label = first ? *first : *copy;
  CAIRN_TRY_VOID(decode_and_check_label(label, keys, writer));
  if (writer.empty() || (first && copy && *first == *copy)) return {};
  // decode_and_check_label() writes both copies anew when it changes the key.
  const Result<std::string> present = load_store_label_object(*objects_, kLabelName);
  if (present && *present != label) return {};
  return objects_->put(std::string(first ? kLabelCopyName : kLabelName), with_hmac_appended(kLabelName, label), true);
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
  return objects_->put(name, sealed, true);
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
  return encrypted() ? put("chunks/" + name, bytes) : objects_->put("chunks/" + name, bytes, true);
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
Result<Listing> Store::list_intact_chunks() const {
  CAIRN_TRY(Listing chunks, objects_->list("chunks"));
  CAIRN_TRY(const Listing damaged, objects_->list("damaged"));
  for (const auto& [name, bytes] : damaged) {
    const auto chunk = chunks.find(name);
    if (chunk == chunks.end()) continue;
    if (get_chunk(name)) {
      (void)objects_->remove("damaged/" + name);
    } else if (chunk->second != kArchivedObject) {
      chunks.erase(chunk);
    }
  }
  return chunks;
}

// A rule may be limited to objects above or below some size, so this asks about the smallest and the largest chunk.
Result<std::optional<uint64_t>> Store::shortest_lifetime_ms(const Listing& chunks) const {
  std::optional<uint64_t> shortest = expire_after_ms_ != 0 ? std::optional(expire_after_ms_) : std::nullopt;
  auto readable = chunks | std::views::filter([](const auto& chunk) { return chunk.second != kArchivedObject; });
  if (readable.empty()) return shortest;
  const auto [smallest, largest] = std::ranges::minmax_element(readable, {}, &Listing::value_type::second);
  for (const std::string& name : std::set{smallest->first, largest->first}) {
    CAIRN_TRY(const std::optional<uint64_t> reported, objects_->reported_lifetime_ms("chunks/" + name));
    if (reported) shortest = std::min(*reported, shortest.value_or(UINT64_MAX));
  }
  return shortest;
}

Result<Listing> Store::list_reusable_chunks() const {
  CAIRN_TRY(Listing chunks, list_intact_chunks());
  CAIRN_TRY(const std::optional<uint64_t> lifetime_ms, shortest_lifetime_ms(chunks));
  if (!lifetime_ms) return chunks;
  const uint64_t now_ms = clock_->wall_ms();
  CAIRN_TRY(const Listing recent,
            objects_->list_written_since("chunks", now_ms - std::min(*lifetime_ms / 2, now_ms - 1)));
  std::erase_if(chunks, [&](const auto& chunk) { return !recent.contains(chunk.first); });
  return chunks;
}

// The lease is checked after writing the list of chunks and before each deletion. So any later job is sure to see the
// list.
Result<void> Store::remove_chunks(const std::vector<std::string>& names) const {
  if (names.empty()) return {};
  CAIRN_TRY(const std::string mark, random_bytes(8));
  const std::string list = "condemned/" + to_hex(mark);
  CAIRN_TRY_VOID(put(list, cairn::encode_fields(kCondemnedFormat, names)));
  Result<void> removed;
  for (size_t at = 0; removed && at < names.size(); ++at) {
    removed = go_on_();
    if (removed) removed = objects_->remove("chunks/" + names[at]);
  }
  if (!objects_->has_unanswered_removal()) (void)objects_->remove(list);
  return removed;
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

std::string chunk_name_safe_from_deletion(const std::string& chunk, const std::set<std::string>& condemned) {
  std::string name = chunk;
  for (uint64_t number = 1; condemned.contains(name); ++number) name = fmt::format("{}-{}", chunk, number);
  return name;
}

}  // namespace cairn::server::backup
