// A store of backups: chunks named by their content, and documents, all checked and perhaps encrypted
// (docs/internals/formats/backups.md).
#pragma once

#include <vector>

#include "config/backup_stores.h"
#include "server/backup/objects.h"

namespace cairn::server::backup {

inline constexpr size_t kChunkBytes = size_t{16} << 20;

// Every call may block. Thread safety: one thread at a time.
class Store {
 public:
  // `writer`: the id of the cluster that will write, and that takes a new store; empty: it is only read. kNotFound: it
  // is new. kInvalidArgument: the key or the cluster is wrong.
  static Result<Store> open(const config::NamedStore& named, const config::BackupSettings& settings,
                            std::string_view writer, const Clock& clock, GoOn go_on);

  const std::string& name() const { return name_; }
  const std::string& id() const { return id_; }  // no other store has it
  bool encrypted() const { return !cipher_key_.empty(); }
  Objects& objects() const { return *objects_; }
  const GoOn& go_on() const { return go_on_; }

  Result<void> put(const std::string& name, std::string_view document) const;
  Result<std::string> get(const std::string& name) const;

  std::string chunk_name(std::string_view bytes) const;
  uint64_t stored_bytes(uint64_t chunk_bytes) const;
  Result<void> put_chunk(const std::string& name, std::string_view bytes) const;
  Result<std::string> get_chunk(const std::string& name) const;  // It notes damage in the store, for sound_chunks().
  Result<Listing> sound_chunks() const;                          // as far as that is known

 private:
  Result<void> read_label(const std::vector<std::string>& keys, std::string_view writer);
  Result<void> write_label(const std::vector<std::string>& keys, std::string_view secret, bool replace);

  std::unique_ptr<Objects> objects_;
  GoOn go_on_;
  std::string name_, id_, cluster_, cipher_key_, naming_key_;
};

Result<config::NamedStore> find_store(const config::BackupSettings& settings,
                                      std::string_view name);  // empty: the first

}  // namespace cairn::server::backup
