// The indexes of a keyspace, as a row of the system range (docs/internals/formats/indexes.md).
#pragma once

#include "server/commands/index/catalog.h"

namespace cairn::server {

struct IndexRecord {
  static constexpr uint8_t kBuilt = 100;
  struct Index {
    search::Definition definition;
    uint8_t percent = 0;       // kBuilt: every range has had all its rows once, and has published its terms
    std::string failure = {};  // A failed index has only this row.
  };
  uint64_t version = 0;  // of its catalog
  uint32_t last_id = 0;
  std::vector<Index> indexes = {};  // by id

  const Index* find(std::string_view name) const;  // null: there is none
  indexing::Catalog catalog() const;

  std::string encode() const;
  static std::optional<IndexRecord> decode(std::string_view bytes);
};

// With what follows from it.
struct KnownIndexes {
  IndexRecord record;
  std::shared_ptr<const indexing::Catalog> catalog;  // null: the keyspace has never had an index
  std::string catalog_bytes;
};

}  // namespace cairn::server
