// The indexes of a keyspace, as each of its ranges has them in its descriptor. Pure.
#pragma once

#include <memory>

#include "server/commands/search/definition.h"

namespace cairn::server::indexing {

struct Catalog {
  uint64_t version = 0;  // The version rises with every change. 0: the keyspace has never had an index.
  uint32_t last_id = 0;
  std::vector<search::Definition> indexes = {};  // The indexes are sorted by id.

  const search::Definition* find(uint32_t id) const;  // Null: there is no such index.
  // Returns the index of the labels of time series, or null.
  const search::Definition* find_series_label_index() const;
  // Whether the index was dropped. An id above `last_id` belongs to an index that this catalog does not know yet.
  bool has_dropped(uint32_t id) const { return id <= last_id && find(id) == nullptr; }
  bool has_index_with_scope(search::Scope scope) const;

  std::string encode() const;  // The encoding leaves out the version.
  // Null: the version is 0. Definitions that cannot be read are left out.
  static std::shared_ptr<const Catalog> decode(uint64_t version, std::string_view bytes);
};

}  // namespace cairn::server::indexing
