#include "server/commands/stream/id_index.h"

#include <bit>

#include "base/codec.h"

namespace cairn::server {
namespace {
// Each number has its bytes without the leading zeros, and their count in front. So keys sort as ids do.
std::string index_key(StreamId id) {
  std::string key;
  for (const uint64_t number : {id.ms, id.sequence}) {
    const auto bytes = static_cast<uint8_t>((std::bit_width(number) + 7) / 8);
    put_u8(key, bytes);
    for (unsigned left = bytes; left > 0; --left) put_u8(key, static_cast<uint8_t>(number >> (8 * (left - 1))));
  }
  return key;
}

uint64_t get_index_number(Decoder& in) {
  uint64_t number = 0;
  for (const char byte : in.raw(in.u8())) number = number << 8U | static_cast<uint8_t>(byte);
  return number;
}
}  // namespace

void IdIndex::walk(StreamId low, StreamId high, End from, uint64_t expected,
                   const std::function<bool(StreamId)>& visit) {
  tree_.walk({index_key(low), next_name(index_key(high)), from, 0, expected}, [&](std::string_view key) {
    Decoder in(key);
    return visit({get_index_number(in), get_index_number(in)});
  });
}

void IdIndex::toggle(StreamId id) { tree_.toggle(index_key(id)); }

CountedTree::Shape IdIndex::write() {
  tree_.write();
  return tree_.shape();
}

}  // namespace cairn::server
