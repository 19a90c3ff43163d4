#include "server/backup/store.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "config/node_config.h"
#include "server/backup/cipher.h"

namespace cairn::server::backup {
namespace {

constexpr std::string_view kLabelName = "cairn-store", kLabelMagic = "CIRNSTOR";
constexpr uint8_t kStoreFormat = 1;
constexpr size_t kStoreIdBytes = 16;

Error wrong(std::string why) { return {ErrorCode::kInvalidArgument, std::move(why)}; }

std::string with_digest(std::string_view name, std::string_view bytes) {
  return std::string(bytes) + hmac_sha256(name, bytes);
}

Result<std::string> without_digest(std::string_view name, std::string bytes) {
  const size_t length = bytes.size() - std::min(bytes.size(), kDigestBytes);
  if (bytes.substr(length) != hmac_sha256(name, std::string_view(bytes).substr(0, length)))
    return Error{ErrorCode::kCorruption, std::string(name) + " is damaged"};
  bytes.resize(length);
  return bytes;
}

Result<std::vector<std::string>> read_key_file(const std::string& path) {
  std::vector<std::string> keys;
  if (path.empty()) return keys;
  CAIRN_TRY(std::string text, read_small_file(path));
  std::ranges::replace_if(
      text, [](char c) { return c == '\n' || c == '\r'; }, ' ');
  const Error malformed = wrong(path + " must have keys of 64 hexadecimal digits, one in a line");
  for (const std::string& line : config::items_of(text)) {
    if (line.size() != 2 * kKeyBytes || std::ranges::any_of(line, [](char c) { return hex_digit(c) < 0; }))
      return malformed;
    std::string& key = keys.emplace_back();
    for (size_t at = 0; at < line.size(); at += 2)
      key += static_cast<char>(hex_digit(line[at]) * 16 + hex_digit(line[at + 1]));
  }
  if (keys.empty()) return malformed;
  return keys;
}

}  // namespace

Result<config::NamedStore> find_store(const config::BackupSettings& settings, std::string_view name) {
  CAIRN_TRY(const std::vector<config::NamedStore> stores, config::parse_stores(settings.stores));
  if (stores.empty()) return wrong("backup.stores names no store");
  const auto found = name.empty() ? stores.begin() : std::ranges::find(stores, name, &config::NamedStore::name);
  if (found == stores.end()) return wrong(fmt::format("backup.stores has no store '{}'", name));
  return *found;
}

Result<Store> Store::open(const config::NamedStore& named, const config::BackupSettings& settings,
                          std::string_view writer, const Clock& clock, GoOn go_on) {
  Store store;
  store.name_ = named.name;
  store.go_on_ = std::move(go_on);
  const auto unlock = [&]() -> Result<void> {
    CAIRN_TRY(const std::vector<std::string> keys, read_key_file(settings.key_file));
    CAIRN_TRY(store.objects_,
              named.is_directory() ? open_directory(named.place) : open_bucket(named, settings, clock, store.go_on_));
    const Result<void> read = store.read_label(keys, writer);
    if (read || read.error().code != ErrorCode::kNotFound) return read;
    CAIRN_TRY(const Listing backups, store.objects_->list("backups"));
    if (!backups.empty()) return Error{ErrorCode::kCorruption, fmt::format("it has lost its file {}", kLabelName)};
    if (writer.empty()) return Error{ErrorCode::kNotFound, "no backup was ever written there"};
    store.cluster_ = writer;
    CAIRN_TRY(store.id_, random_bytes(kStoreIdBytes));
    CAIRN_TRY(const std::string secret, random_bytes(kKeyBytes));
    CAIRN_TRY_VOID(store.write_label(keys, secret, false));
    return store.read_label(keys, writer);  // Another node may have been first.
  };
  if (const Result<void> unlocked = unlock(); !unlocked) return with_context(unlocked.error(), "store " + named.name);
  return store;
}

Result<void> Store::write_label(const std::vector<std::string>& keys, std::string_view secret, bool replace) {
  std::string label(kLabelMagic), wrapped;
  if (!keys.empty()) {
    CAIRN_TRY(wrapped, encrypt(keys.front(), id_ + cluster_, secret));
  }
  put_u8(label, kStoreFormat);
  for (const std::string& field : {id_, cluster_, wrapped}) put_bytes(label, field);
  return objects_->put(std::string(kLabelName), with_digest(kLabelName, label), replace);
}

Result<void> Store::read_label(const std::vector<std::string>& keys, std::string_view writer) {
  CAIRN_TRY(std::string stored, objects_->get(std::string(kLabelName)));
  CAIRN_TRY(const std::string label, without_digest(kLabelName, std::move(stored)));
  Decoder in(label);
  const bool known = in.raw(kLabelMagic.size()) == kLabelMagic && in.u8() == kStoreFormat;
  id_ = in.bytes();
  cluster_ = in.bytes();
  const std::string_view wrapped = in.bytes();
  if (!known || !in.ok()) return Error{ErrorCode::kUnsupported, "a later version of Cairn has made it"};
  if (!writer.empty() && writer != cluster_) {
    return wrong(fmt::format("it belongs to the cluster {}. This one can read it, and needs another store to write to",
                             hex_of(cluster_)));
  }
  if (wrapped.empty() != keys.empty()) {
    return wrong(keys.empty() ? "it is encrypted, and backup.key_file is not set"
                              : "backup.key_file is set, and the store was made without encryption");
  }
  for (const std::string& key : keys) {
    const Result<std::string> secret = decrypt(key, id_ + cluster_, wrapped);
    if (!secret) continue;
    cipher_key_ = hmac_sha256(*secret, "cipher");
    naming_key_ = hmac_sha256(*secret, "names");
    return writer.empty() || key == keys.front() ? Result<void>() : write_label(keys, *secret, true);
  }
  return keys.empty() ? Result<void>() : wrong("wrong key: none in backup.key_file opens it");
}

Result<void> Store::put(const std::string& name, std::string_view document) const {
  CAIRN_TRY(const std::string sealed, encrypted() ? encrypt(cipher_key_, name, document) : with_digest(name, document));
  CAIRN_TRY_VOID(go_on_());
  return objects_->put(name, sealed, true);
}

Result<std::string> Store::get(const std::string& name) const {
  CAIRN_TRY(std::string sealed, objects_->get(name));
  return encrypted() ? decrypt(cipher_key_, name, sealed) : without_digest(name, std::move(sealed));
}

std::string Store::chunk_name(std::string_view bytes) const {
  return hex_of(encrypted() ? hmac_sha256(naming_key_, bytes) : sha256(bytes));
}

uint64_t Store::stored_bytes(uint64_t chunk_bytes) const { return chunk_bytes + (encrypted() ? kCipherExtraBytes : 0); }

Result<void> Store::put_chunk(const std::string& name, std::string_view bytes) const {
  return encrypted() ? put("chunks/" + name, bytes) : objects_->put("chunks/" + name, bytes, true);
}

Result<std::string> Store::get_chunk(const std::string& name) const {
  CAIRN_TRY_VOID(go_on_());
  const std::string object = "chunks/" + name;
  Result<std::string> bytes = encrypted() ? get(object) : objects_->get(object);
  if (bytes && !encrypted() && chunk_name(*bytes) != name)
    bytes = Error{ErrorCode::kCorruption, object + " is damaged"};
  // A reader may have no right to write.
  if (!bytes && bytes.error().code == ErrorCode::kCorruption) (void)objects_->put("damaged/" + name, "!", true);
  return bytes;
}

// A note goes when its chunk reads well again, or is gone.
Result<Listing> Store::sound_chunks() const {
  CAIRN_TRY(Listing chunks, objects_->list("chunks"));
  CAIRN_TRY(const Listing damaged, objects_->list("damaged"));
  for (const auto& [name, bytes] : damaged) {
    if (chunks.contains(name) && !get_chunk(name)) {
      chunks.erase(name);
    } else {
      (void)objects_->remove("damaged/" + name);
    }
  }
  return chunks;
}

}  // namespace cairn::server::backup
