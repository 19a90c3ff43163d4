// The keys that a source has and that an import leaves out, each with its reason.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::server::transfer {

// A reason that is this one, or begins with rdb::kModuleData, names a type that Cairn cannot take.
inline constexpr std::string_view kRedisArray = "an array of Redis 8.8";

// A set of keys, each with the reason why it is left out. Databases have the numbers that the source gives them.
class LeftOutKeys {
 public:
  bool empty() const { return size() == 0; }
  uint64_t size() const;
  const std::string* find_skip_reason(uint64_t database, std::string_view key) const;  // Null: the key is not left out.
  bool has_key_with_prefix(uint64_t database, std::string_view prefix) const;

  void add(uint64_t database, std::string_view key, std::string reason);
  void add_all(const LeftOutKeys& other);
  void remove(uint64_t database, std::string_view key);
  void clear_database_or_all(std::optional<uint64_t> database);  // Without a database it forgets all keys.
  void swap_databases(uint64_t one, uint64_t other) { std::swap(keys_[one], keys_[other]); }

  using Visit = std::function<void(uint64_t database, const std::string& key, const std::string& reason)>;
  void for_each(const Visit& visit) const;
  // Returns one line for each reason, with the number of its keys and the first names.
  std::vector<std::string> summary_lines_by_reason() const;
  // Lists every reason that a key has ever had. New ones come last.
  const std::vector<std::string>& reasons() const { return reasons_; }

  std::string encode() const;
  static std::optional<LeftOutKeys> decode(std::string_view bytes);

 private:
  std::vector<std::string> reasons_;
  std::map<uint64_t, std::map<std::string, size_t, std::less<>>> keys_;  // Each key has an index into reasons_.
};

}  // namespace cairn::server::transfer
