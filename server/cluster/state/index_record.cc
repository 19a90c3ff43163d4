#include "server/cluster/state/index_record.h"

#include <algorithm>

#include "base/fields.h"

namespace cairn::server {
namespace {
// A record has the first version whenever that can express it.
constexpr uint8_t kIndexRowVersion = 1, kIndexRowVersionWithAliases = 2, kIndexRowVersionWithUndoneChanges = 3;

uint8_t row_version_for(const IndexRecord::Index& index) {
  if (!index.failure_of_change.empty()) return kIndexRowVersionWithUndoneChanges;
  return !index.aliases.empty() || index.id_before_changes != 0 ? kIndexRowVersionWithAliases : kIndexRowVersion;
}

// A definition is nested as a string, which is empty if there is none.
void nested_definition_field(auto& io, std::optional<search::Definition>& definition) {
  std::string bytes = definition ? definition->encode() : "";
  io(bytes);
  if (io.kReads) definition = search::Definition::decode(bytes);
  io.require(bytes.empty() || definition);
}
}  // namespace

const IndexRecord::Index* IndexRecord::find(std::string_view name) const {
  const auto found = std::ranges::find_if(indexes, [&](const Index& index) { return index.definition.name == name; });
  return found == indexes.end() ? nullptr : &*found;
}

const IndexRecord::Index* IndexRecord::find_by_name_or_alias(std::string_view name) const {
  const auto found = std::ranges::find_if(indexes, [&](const Index& index) {
    return index.definition.name == name || std::ranges::count(index.aliases, name) > 0;
  });
  return found == indexes.end() ? nullptr : &*found;
}

indexing::Catalog IndexRecord::catalog() const {
  indexing::Catalog live{version, last_id};
  for (const Index& index : indexes) {
    if (index.failure.empty()) live.indexes.push_back(index.definition);
    if (index.predecessor) live.indexes.push_back(*index.predecessor);
  }
  std::ranges::sort(live.indexes, {}, &search::Definition::id);
  return live;
}

void fields(auto& io, IndexRecord& record) {
  uint8_t format = kIndexRowVersion;
  for (const IndexRecord::Index& index : record.indexes) format = std::max(format, row_version_for(index));
  io(as_fixed(format), record.version, record.last_id);
  io.require(format >= kIndexRowVersion && format <= kIndexRowVersionWithUndoneChanges);
  io.until_end(record.indexes, [&](IndexRecord::Index& index) {
    std::optional definition = index.definition;
    nested_definition_field(io, definition);
    io.require(definition.has_value());
    if (io.kReads && definition) index.definition = std::move(*definition);
    io(as_fixed(index.percent), index.failure);
    if (format == kIndexRowVersion) return;
    io(index.aliases);
    nested_definition_field(io, index.predecessor);
    io(index.id_before_changes);
    if (format == kIndexRowVersionWithUndoneChanges) io(index.failure_of_change);
  });
}
std::string IndexRecord::encode() const { return to_bytes(*this); }
std::optional<IndexRecord> IndexRecord::decode(std::string_view bytes) { return from_bytes<IndexRecord>(bytes); }

}  // namespace cairn::server
