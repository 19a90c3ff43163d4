#include "server/transfer/large_commands.h"

#include <algorithm>
#include <array>
#include <utility>

#include "server/commands/command.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/rows/string_layout.h"
#include "server/resp/number.h"
#include "server/resp/parser.h"
#include "server/transfer/piece.h"

namespace cairn::server::transfer {
namespace {
using CommandParts = std::vector<std::vector<std::string>>;

// After `head_words` words and any of `options`, the command has items of `item_words` words each.
struct ItemListShape {
  std::string_view name;
  size_t head_words = 2, item_words = 1;
  std::array<std::string_view, 5> options = {};
  bool counts_fields = false;  // The head goes on up to FIELDS and the number of items.
};

constexpr auto kItemListShapes = std::to_array<ItemListShape>({
    {"DEL", 1},
    {"UNLINK", 1},
    {"MSET", 1, 2},
    {"MSETNX", 1, 2},
    {"TS.MADD", 1, 3},
    {"JSON.MSET", 1, 3},
    {"RPUSH"},
    {"LPUSH"},
    {"RPUSHX"},
    {"LPUSHX"},
    {"SADD"},
    {"SREM"},
    {"ZREM"},
    {"HDEL"},
    {"PFADD"},
    {"XDEL"},
    {"XACK", 3},
    {"HSET", 2, 2},
    {"HMSET", 2, 2},
    {"ZADD", 2, 2, {"NX", "XX", "GT", "LT", "CH"}},
    {"GEOADD", 2, 3, {"NX", "XX", "CH"}},
    {"HSETEX", 2, 2, {}, true},
    {"HPEXPIREAT", 2, 1, {}, true},
    {"HPERSIST", 2, 1, {}, true},
});

bool is_any_word_of(std::string_view word, std::span<const std::string_view> words) {
  return std::ranges::any_of(words,
                             [&](std::string_view one) { return !one.empty() && equals_ignoring_case(word, one); });
}

size_t count_head_words(const ItemListShape& shape, std::span<const std::string> words) {
  size_t count = shape.head_words;
  while (count < words.size() && (shape.counts_fields ? !equals_ignoring_case(words[count], "FIELDS")
                                                      : is_any_word_of(words[count], shape.options)))
    ++count;
  return count + (shape.counts_fields ? 2 : 0);
}

// The first part would make a condition on the whole command false for the others.
void drop_conditions_of_whole_command(const ItemListShape& shape, std::vector<std::string>& head) {
  constexpr auto kConditions = std::to_array<std::string_view>({"NX", "XX", "FNX", "FXX"});
  if (shape.name == "MSETNX") head[0] = "MSET";
  if (shape.name != "HSETEX") return;
  const auto is_condition = [&](const std::string& word) { return is_any_word_of(word, kConditions); };
  head.erase(std::remove_if(head.begin() + 2, head.end(), is_condition), head.end());
}

CommandParts split_item_list(const ItemListShape& shape, std::span<const std::string> words, size_t part_bytes) {
  const size_t head_words = count_head_words(shape, words);
  if (head_words >= words.size() || (words.size() - head_words) % shape.item_words != 0) return {};
  std::vector<std::string> head(words.begin(), words.begin() + static_cast<ptrdiff_t>(head_words));
  drop_conditions_of_whole_command(shape, head);
  CommandParts parts;
  size_t bytes = 0;
  for (size_t at = head_words; at < words.size(); at += shape.item_words) {
    const auto item = words.subspan(at, shape.item_words);
    size_t item_bytes = 0;
    for (const std::string& word : item) item_bytes += word.size() + kItemBytes;
    if (parts.empty() || bytes + item_bytes > part_bytes) {
      parts.push_back(head);
      bytes = 0;
    }
    bytes += item_bytes;
    parts.back().insert(parts.back().end(), item.begin(), item.end());
  }
  for (std::vector<std::string>& part : parts) {
    if (shape.counts_fields) part[head.size() - 1] = std::to_string((part.size() - head.size()) / shape.item_words);
  }
  return parts;
}

// An append-only file without an RDB part has each bitmap as one SET.
CommandParts split_set_of_bitmap(std::span<const std::string> words, size_t part_bytes) {
  const std::string& key = words[1];
  const std::string_view bitmap = words[2];
  const size_t block_bytes = std::min(rdb::kBitmapBlockBytes, part_bytes);
  CommandParts parts{{"DEL", key}, {"SETBIT", key, std::to_string((8 * bitmap.size()) - 1), "0"}};
  if (words.size() > 3) {  // A source passes on only a SET whose condition has held. The other parts keep the expiry.
    parts[0] = {"SET", key, ""};
    parts[0].insert(parts[0].end(), words.begin() + 3, words.end());
  }
  for (size_t at = 0; at < bitmap.size(); at += block_bytes) {
    const std::string_view block = without_trailing_zeros(bitmap.substr(at, block_bytes));
    if (!block.empty()) parts.push_back({"SETRANGE", key, std::to_string(at), std::string(block)});
  }
  return parts;
}

// Only SETBIT can make a string longer than kStringBytesMax. The last part overwrites the bit that it clears.
CommandParts split_setrange_of_bitmap(std::span<const std::string> words, size_t part_bytes) {
  int64_t offset = 0;
  if (!parse_integer(words[2], offset) || offset < 0 || words[3].empty()) return {};
  const uint64_t start = static_cast<uint64_t>(offset), end = start + words[3].size();
  if (end <= kStringBytesMax || end > kBitmapBytesMax) return {};
  const size_t block_bytes = std::min(rdb::kBitmapBlockBytes, part_bytes);
  CommandParts parts{{"SETBIT", words[1], std::to_string((8 * end) - 1), "0"}};
  for (size_t at = 0; at < words[3].size(); at += block_bytes)
    parts.push_back({"SETRANGE", words[1], std::to_string(start + at), words[3].substr(at, block_bytes)});
  return parts;
}
}  // namespace

bool has_too_many_arguments(std::span<const std::string> words) {
  constexpr size_t kWordsOfImportApply = 6;
  return std::cmp_greater(words.size() + kWordsOfImportApply, ParserLimits().arguments_max);
}

bool has_too_many_bytes(std::span<const std::string> words, size_t command_bytes_max) {
  size_t bytes = 4 * kItemBytes;
  for (const std::string& word : words) bytes += word.size() + (kItemBytes / 4);
  return bytes > command_bytes_max;
}

CommandParts split_large_command(std::span<const std::string> words, size_t command_bytes_max) {
  const size_t part_bytes = std::min(kPieceBytesMax, command_bytes_max / 4);
  if (words.size() >= 3 && words[2].size() > kStringBytesMax && words[2].size() <= kBitmapBytesMax &&
      equals_ignoring_case(words[0], "SET"))
    return split_set_of_bitmap(words, part_bytes);
  if (words.size() == 4 && equals_ignoring_case(words[0], "SETRANGE"))
    return split_setrange_of_bitmap(words, part_bytes);
  if (!has_too_many_arguments(words) && !has_too_many_bytes(words, command_bytes_max)) return {};
  const auto* shape = std::ranges::find_if(
      kItemListShapes, [&](const ItemListShape& one) { return equals_ignoring_case(words[0], one.name); });
  return shape != kItemListShapes.end() ? split_item_list(*shape, words, part_bytes) : CommandParts();
}

}  // namespace cairn::server::transfer
