// Figures that are kept for each keyspace.
#pragma once

#include <map>

#include "base/key_place.h"

namespace cairn::server {

// The figures of a keyspace are made at their first use. Finding those of `default` needs no search. Thread safety:
// none.
template <class Figures>
class ByKeyspace {
 public:
  Figures& of(KeyspaceId keyspace) { return is_default(keyspace) ? default_ : others_[keyspace]; }
  // Returns null if the keyspace has no figures yet.
  const Figures* find(KeyspaceId keyspace) const {
    if (is_default(keyspace)) return &default_;
    const auto found = others_.find(keyspace);
    return found == others_.end() ? nullptr : &found->second;
  }
  void forget_if(auto is_gone) {
    std::erase_if(others_, [&](const auto& entry) { return is_gone(entry.first); });
  }

 private:
  Figures default_;
  std::map<KeyspaceId, Figures> others_;
};

}  // namespace cairn::server
