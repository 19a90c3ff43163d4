#include "server/commands/index/vector_cache.h"

#include <algorithm>

#include "server/commands/index/index_rows.h"
#include "server/commands/index/packed_vectors.h"
#include "sharding/key_encoding.h"

namespace cairn::server::indexing {
namespace {
// Unused vectors are dropped after this time, if others need the memory.
constexpr Duration kUnusedVectorsKept = 600 * kSecond;
}  // namespace

struct VectorCache::Field {
  Field(const search::Definition& of, size_t field, uint32_t first_slot, uint64_t newest, MemoryBudget& budget)
      : index{.id = of.id, .prefixes = of.prefixes},
        number(field),
        vectors(of.fields[field].vector, first_key_position_in_slot(first_slot), newest, budget) {}

  search::Definition index;  // It has only the id and the prefixes.
  size_t number;
  PackedVectors vectors;
  Instant unused_since = kNever;  // kNever: a query has used the vectors since the last tick.
};

VectorCache::VectorCache(MemoryBudget* budget) : budget_(MemoryBudget::or_unlimited(budget)) {}

VectorCache::~VectorCache() = default;

void VectorCache::clear() { fields_.clear(); }

PackedVectors* VectorCache::find_or_create_field_vectors(const search::Definition& index, size_t field,
                                                         uint32_t first_slot) {
  for (const auto& known : fields_) {
    if (known->index.id != index.id || known->number != field) continue;
    known->unused_since = kNever;
    return &known->vectors;
  }
  if (memory_left_for_packed_vectors(budget_) == 0) return nullptr;
  return &fields_.emplace_back(std::make_unique<Field>(index, field, first_slot, batches_.newest, budget_))->vectors;
}

void VectorCache::mark_written_key_stale(std::string_view row_key, uint64_t batch) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key);
  if (fields_.empty() || key_prefix.empty() || sharding::is_index_row(row_key)) return;
  const std::string key = user_key_from_row_prefix(key_prefix);
  for (const auto& field : fields_) {
    if (field->index.has_prefix_matching(key)) field->vectors.mark_key_stale(strip_keyspace_prefix(key_prefix), batch);
  }
  std::erase_if(fields_, [](const auto& field) { return field->vectors.has_too_many_stale_keys(); });
}

void VectorCache::evict_under_memory_pressure(Instant now) {
  if (fields_.empty()) return;
  if (budget_.left() == 0) return clear();
  for (const auto& field : fields_) field->unused_since = std::min(field->unused_since, now);
  if (memory_left_for_packed_vectors(budget_) > 0) return;
  std::erase_if(fields_, [now](const auto& field) { return now - field->unused_since >= kUnusedVectorsKept; });
}

}  // namespace cairn::server::indexing
