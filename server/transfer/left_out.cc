#include "server/transfer/left_out.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/codec.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {

uint64_t LeftOutKeys::size() const {
  uint64_t count = 0;
  for (const auto& [database, keys] : keys_) count += keys.size();
  return count;
}

const std::string* LeftOutKeys::find_skip_reason(uint64_t database, std::string_view key) const {
  const auto keys = keys_.find(database);
  if (keys == keys_.end()) return nullptr;
  const auto found = keys->second.find(key);
  return found == keys->second.end() ? nullptr : &reasons_[found->second];
}

bool LeftOutKeys::has_key_with_prefix(uint64_t database, std::string_view prefix) const {
  const auto keys = keys_.find(database);
  if (keys == keys_.end()) return false;
  const auto next = keys->second.lower_bound(prefix);
  return next != keys->second.end() && next->first.starts_with(prefix);
}

void LeftOutKeys::add(uint64_t database, std::string_view key, std::string reason) {
  const auto index = static_cast<size_t>(std::ranges::find(reasons_, reason) - reasons_.begin());
  if (index == reasons_.size()) reasons_.push_back(std::move(reason));
  keys_[database].insert_or_assign(std::string(key), index);
}

void LeftOutKeys::add_all(const LeftOutKeys& other) {
  other.for_each([&](uint64_t database, const std::string& key, const std::string& why) { add(database, key, why); });
}

void LeftOutKeys::remove(uint64_t database, std::string_view key) {
  if (const auto keys = keys_.find(database); keys != keys_.end()) keys->second.erase(std::string(key));
}

void LeftOutKeys::clear_database_or_all(std::optional<uint64_t> database) {
  database ? void(keys_.erase(*database)) : keys_.clear();
}

void LeftOutKeys::for_each(const Visit& visit) const {
  for (const auto& [database, keys] : keys_) {
    for (const auto& [key, index] : keys) visit(database, key, reasons_[index]);
  }
}

std::vector<std::string> LeftOutKeys::summary_lines_by_reason() const {
  constexpr uint64_t kNamedMax = 5;
  std::map<std::string_view, std::pair<uint64_t, std::string>> by_reason;
  for_each([&](uint64_t database, const std::string& key, const std::string& why) {
    auto& [count, names] = by_reason[why];
    if (++count > kNamedMax) return;
    names += fmt::format("{}{}{}", count > 1 ? ", " : "", quote_and_truncate_name(key),
                         database != 0 ? fmt::format(" of database {}", database) : "");
  });
  std::vector<std::string> lines;
  for (const auto& [why, keys] : by_reason) {
    const auto& [count, names] = keys;
    lines.push_back(fmt::format("left out: {}: {}{}", why, names,
                                count > kNamedMax ? fmt::format(" and {} more", count - kNamedMax) : ""));
  }
  return lines;
}

std::string LeftOutKeys::encode() const {
  std::string out;
  put_varint(out, reasons_.size());
  for (const std::string& why : reasons_) put_bytes(out, why);
  for (const auto& [database, keys] : keys_) {
    put_varint(out, database);
    put_varint(out, keys.size());
    for (const auto& [key, index] : keys) {
      put_bytes(out, key);
      put_varint(out, index);
    }
  }
  return out;
}

std::optional<LeftOutKeys> LeftOutKeys::decode(std::string_view bytes) {
  LeftOutKeys all;
  if (bytes.empty()) return all;
  Decoder in(bytes);
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) all.reasons_.emplace_back(in.bytes());
  while (in.ok() && !in.at_end()) {
    auto& keys = all.keys_[in.varint()];
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
      const std::string_view key = in.bytes();
      const uint64_t index = in.varint();
      if (index >= all.reasons_.size()) return std::nullopt;
      keys.emplace_hint(keys.end(), key, index);
    }
  }
  return in.ok() ? std::optional(std::move(all)) : std::nullopt;
}

}  // namespace cairn::server::transfer
