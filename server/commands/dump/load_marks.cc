#include "server/commands/dump/load_marks.h"

#include "base/codec.h"

namespace cairn::server {
namespace {
std::set<KeyspaceId> take_partial_keyspaces(Decoder& in) {
  std::set<KeyspaceId> keyspaces;
  for (uint64_t left = in.at_end() ? 0 : in.varint(); left > 0 && in.ok(); --left)
    keyspaces.insert(KeyspaceId{in.u32()});
  return keyspaces;
}
}  // namespace

std::string LoadMarks::encode() const {
  std::string row;
  if (partial.empty() && last_loads.empty()) return row;
  put_varint(row, partial.size());
  for (const KeyspaceId keyspace : partial) put_u32(row, keyspace.value);
  for (const auto& [keyspace, mark] : last_loads) {
    put_u32(row, keyspace.value);
    put_varint(row, mark.fence_index.value);
    put_varint(row, mark.time_ms);
  }
  return row;
}

LoadMarks LoadMarks::decode(std::string_view row) {
  Decoder in(row);
  LoadMarks marks{take_partial_keyspaces(in), {}};
  while (in.ok() && !in.at_end()) {
    const KeyspaceId keyspace{in.u32()};
    marks.last_loads[keyspace] = {{in.varint()}, in.varint()};
  }
  return marks;
}

std::set<KeyspaceId> LoadMarks::partial_keyspaces_in(std::string_view row) {
  Decoder in(row);
  return take_partial_keyspaces(in);
}

}  // namespace cairn::server
