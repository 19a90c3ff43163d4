#include "server/commands/json/builder.h"

#include <algorithm>
#include <map>
#include <vector>

#include "base/assert.h"
#include "base/checksum.h"

namespace cairn::server::json {
namespace {
// The kind, the count and the length of a small container take one byte each. A larger one moves its items.
constexpr size_t kShortHeadBytes = 3;
}  // namespace

void Builder::add_member_name(std::string_view text) {
  put_bytes(built_.bytes, text);
  name_hashes_.push_back(hash64(text));
}

bool Builder::begin_container(Kind container) {
  if (open_.size() == kDepthMax) return false;
  const size_t start = begin_value().size();
  *extend(built_.bytes, kShortHeadBytes) = static_cast<char>(container);
  open_.push_back({start, 0});
  built_.depth = std::max(built_.depth, open_.size());
  return true;
}

// Forgets the hashes of the object that ends. True: two of its names may be equal.
bool Builder::pop_names_and_detect_duplicates(uint64_t count) {
  const auto first = name_hashes_.end() - static_cast<ptrdiff_t>(count);
  std::sort(first, name_hashes_.end());
  const bool repeated = std::adjacent_find(first, name_hashes_.end()) != name_hashes_.end();
  name_hashes_.erase(first, name_hashes_.end());
  return repeated;
}

// Rewrites the members of the object that ends, and returns how many are left.
uint64_t Builder::merge_duplicate_members(size_t content_at) {
  const std::string content = built_.bytes.substr(content_at);
  std::vector<std::pair<std::string_view, std::string_view>> members;
  std::map<std::string_view, size_t> numbers;
  Value value;
  for (Decoder in(content); !in.at_end();) {
    const std::string_view name = in.bytes();
    read_value(in, value);
    const auto [known, is_new] = numbers.try_emplace(name, members.size());
    if (is_new) members.emplace_back();
    members[known->second] = {name, value.encoded};
  }
  built_.bytes.resize(content_at);
  for (const auto& [name, encoded] : members) {
    put_bytes(built_.bytes, name);
    built_.bytes += encoded;
  }
  return members.size();
}

void Builder::end_container() {
  auto [start, count] = open_.back();
  open_.pop_back();
  std::string& out = built_.bytes;
  const size_t content_at = start + kShortHeadBytes;
  if (out[start] == static_cast<char>(Kind::kObject) && pop_names_and_detect_duplicates(count))
    count = merge_duplicate_members(content_at);
  const size_t length = out.size() - content_at;
  const size_t head_bytes = 1 + varint_bytes(count) + varint_bytes(length);
  if (head_bytes > kShortHeadBytes) out.insert(content_at, head_bytes - kShortHeadBytes, '\0');
  write_varint(write_varint(&out[start + 1], count), length);
}

Parsed Builder::finish() {
  CAIRN_ASSERT(open_.empty() && !built_.bytes.empty());
  return std::move(built_);
}

}  // namespace cairn::server::json
