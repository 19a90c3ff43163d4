// The keys of one range that have an expiry. Where they are few among many, a volatile policy walks this list instead
// of all rows. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace cairn::server {

inline constexpr size_t kExpiryValueBytes = 10;       // The expiry lies within this many leading bytes of a meta row.
uint64_t expiry_in_meta_row(std::string_view value);  // 0: the key never expires.

// One walk through the range fills the list, and the entries that the replica applies keep it up to date.
// Thread safety: on the range loop.
class ExpiringKeys {
 public:
  using Page = std::vector<std::pair<std::string, uint64_t>>;  // Each is the key of a meta row, and its expiry.

  explicit ExpiringKeys(size_t bytes_max) : bytes_max_(bytes_max) {}

  // An expiry of 0 takes the key off the list.
  void set_or_clear_expiry(std::string_view meta_key, uint64_t expire_ms);
  void update_from_applied_writes(std::string_view operations);
  void mark_filled() { filled_ = true; }

  bool is_complete() const { return filled_ && !overflowed(); }
  bool overflowed() const { return bytes_ > bytes_max_; }  // The list has dropped its keys, and takes no more.
  size_t size() const { return expiries_.size(); }
  Page page_after(std::string_view meta_key, size_t keys_max) const;

 private:
  using Expiries = std::map<std::string, uint64_t, std::less<>>;
  Expiries::iterator erase(Expiries::iterator key);

  const size_t bytes_max_;
  size_t bytes_ = 0;
  bool filled_ = false;
  Expiries expiries_;
};

}  // namespace cairn::server
