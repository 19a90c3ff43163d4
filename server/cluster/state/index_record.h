// The indexes of a keyspace, as a row of the system range (docs/internals/formats/indexes.md).
#pragma once

#include "server/commands/index/catalog.h"

namespace cairn::server {

struct IndexRecord {
  static constexpr uint8_t kBuilt = 100;
  struct Index {
    search::Definition definition;
    // How far the index is built. At kBuilt every range has indexed all its rows once, and has published its terms.
    uint8_t percent = 0;
    // Why the index has failed, or empty. A failed index stays in this record, but not in the catalog.
    std::string failure = {};
    std::vector<std::string> aliases = {};  // No alias equals another alias or the name of an index.
    // FT.ALTER builds an index anew under a new id. If the index has a UNIQUE field, the ranges keep this earlier
    // definition until then. So no duplicate can enter meanwhile, and the index can go back to it.
    std::optional<search::Definition> predecessor = {};
    uint32_t id_before_changes = 0;      // The id that the index had before its first FT.ALTER, or 0.
    std::string failure_of_change = {};  // Why the last FT.ALTER was undone, or empty.

    // An id that FT.ALTER does not change. A request to drop the index uses it, in case the index is altered meanwhile.
    uint32_t lasting_id() const { return id_before_changes != 0 ? id_before_changes : definition.id; }
  };
  uint64_t version = 0;  // The version of the catalog. It rises when an index is made, altered or dropped, or fails.
  uint32_t last_id = 0;
  std::vector<Index> indexes = {};  // The indexes are sorted by id.

  const Index* find(std::string_view name) const;  // Null: no index has that name.
  const Index* find_by_name_or_alias(std::string_view name) const;
  indexing::Catalog catalog() const;

  std::string encode() const;
  static std::optional<IndexRecord> decode(std::string_view bytes);
};

// The IndexRecord of a keyspace, with the catalog that is made from it.
struct KnownIndexes {
  IndexRecord record;
  std::shared_ptr<const indexing::Catalog> catalog;  // null: the keyspace has never had an index
  std::string catalog_bytes;
};

}  // namespace cairn::server
