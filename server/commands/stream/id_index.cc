#include "server/commands/stream/id_index.h"

#include <bit>

#include "base/codec.h"

namespace cairn::server {
namespace {
// Each number has its bytes without the leading zeros, and their count in front. So keys sort as ids do.
std::string encode_sortable_stream_id(StreamId id) {
  std::string key;
  for (const uint64_t number : {id.ms, id.sequence}) {
    const auto bytes = static_cast<uint8_t>((std::bit_width(number) + 7) / 8);
    put_u8(key, bytes);
    for (unsigned left = bytes; left > 0; --left) put_u8(key, static_cast<uint8_t>(number >> (8 * (left - 1))));
  }
  return key;
}

uint64_t decode_sortable_id_part(Decoder& in) {
  uint64_t number = 0;
  for (const char byte : in.raw(in.u8())) number = number << 8U | static_cast<uint8_t>(byte);
  return number;
}
}  // namespace

void IdIndex::visit_ids(StreamId low, StreamId high, End from, uint64_t expected,
                        const std::function<bool(StreamId)>& visit) {
  tree_.visit_keys({encode_sortable_stream_id(low), next_name(encode_sortable_stream_id(high)), from, 0, expected},
                   [&](std::string_view key) {
                     Decoder in(key);
                     return visit({decode_sortable_id_part(in), decode_sortable_id_part(in)});
                   });
}

void IdIndex::toggle_membership(StreamId id) { tree_.toggle(encode_sortable_stream_id(id)); }

CountedTree::Shape IdIndex::write_pending_changes() {
  tree_.write_pending_changes();
  return tree_.shape();
}

}  // namespace cairn::server
