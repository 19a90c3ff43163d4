// The names of keys that the origin of a transaction has fetched for KEYS, SCAN, DBSIZE and RANDOMKEY in a script.
// Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "server/call/transaction_steps.h"

namespace cairn::server {

// Invariant: every page comes from a range that the transaction has locked wholly, so it stays right.
class KeyListing {
 public:
  explicit KeyListing(uint64_t page_rows) : page_rows_(page_rows) {}

  // A page that goes on behind `position`. It has at least the meta rows whose keys match the pattern.
  // Null: none has been fetched.
  const RowAnswer::Page* find(std::string_view pattern, std::string_view position) const;
  void want(std::string_view pattern, std::string_view position);
  const std::optional<KeysRequest>& wanted() const { return wanted_; }
  // Takes the answer to wanted(). False: the leader that was asked does not have that position.
  bool take(RowAnswer::Page page);

  uint64_t bytes() const { return bytes_; }
  void clear() { pages_.clear(); }

 private:
  using Pages = std::map<std::string, RowAnswer::Page, std::less<>>;  // by the position behind which they begin

  const uint64_t page_rows_;
  std::map<std::string, Pages, std::less<>> pages_;  // by pattern
  std::optional<KeysRequest> wanted_;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
