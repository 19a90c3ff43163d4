#include "server/transfer/piece.h"

#include <fmt/format.h>

#include "server/commands/dump/rdb_value.h"

namespace cairn::server::transfer {

std::string quote_and_truncate_name(std::string_view name) {
  constexpr size_t kShownMax = 200;
  return fmt::format("'{}'{}", name.substr(0, kShownMax), name.size() > kShownMax ? "..." : "");
}

std::string Key::describe_with_location() const {
  return fmt::format("key {} of database {} at byte {}", quote_and_truncate_name(name), database, offset);
}

std::string Command::describe_with_location() const {
  return fmt::format("the command {} at byte {}", quote_and_truncate_name(words[0]), offset);
}

uint64_t Piece::elements_so_far() const {
  if (value.type == ValueType::kStream) return before + value.entries.size();
  if (value.type == ValueType::kSeries) {
    uint64_t blocks = before;
    for (Decoder in(value.series.blocks); !in.at_end(); in.bytes()) ++blocks;
    return blocks;
  }
  return before + value.items.size() / (value.type == ValueType::kHash || value.type == ValueType::kBloom ? 2 : 1);
}

}  // namespace cairn::server::transfer
