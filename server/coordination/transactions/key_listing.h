// The names of keys that the coordinator of a transaction has fetched for KEYS, SCAN, DBSIZE and RANDOMKEY in a script.
// Pure.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "server/call/transaction_steps.h"

namespace cairn::server {

// Invariant: every page comes from a range that the transaction has locked as a whole, so the page stays right.
class KeyListing {
 public:
  explicit KeyListing(uint64_t page_rows) : page_rows_(page_rows) {}

  // Returns a fetched page that continues after `position`, or null. The page has at least the meta rows whose keys
  // match the pattern.
  const RowAnswer::Page* find_page_after(std::string_view pattern, std::string_view position) const;
  void set_wanted_page(std::string_view pattern,
                       std::string_view position);  // Notes the page that is to be fetched next.
  const std::optional<KeysRequest>& wanted() const { return wanted_; }
  // Stores the answer to wanted(). False: the range that was asked does not contain the wanted position.
  bool store_page(RowAnswer::Page page);

  uint64_t bytes() const { return bytes_; }
  void clear() { pages_.clear(); }

 private:
  // The fetched pages of key names. The map's key is the row key after which a page begins.
  using Pages = std::map<std::string, RowAnswer::Page, std::less<>>;

  const uint64_t page_rows_;
  std::map<std::string, Pages, std::less<>> pages_;  // The map's key is the pattern.
  std::optional<KeysRequest> wanted_;
  uint64_t bytes_ = 0;
};

}  // namespace cairn::server
