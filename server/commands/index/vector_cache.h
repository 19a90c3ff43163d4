// All PackedVectors of one range, while one Evaluator leads it (docs/design/indexes.md#vectors).
#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "base/memory_budget.h"

namespace cairn::server::search {
struct Definition;
}  // namespace cairn::server::search

namespace cairn::server::indexing {

class PackedVectors;

// The bounds and the indexes of the range stay the same as long as this object lives.
// Thread safety: on the range loop.
class VectorCache {
 public:
  // Where an evaluation stands among the batches of writes.
  struct Batches {
    uint64_t newest = 0;   // No write has a later batch yet.
    uint64_t applied = 0;  // All rows that the evaluation reads, also the fetched ones, have the writes up to this one.
  };

  explicit VectorCache(MemoryBudget* budget);
  VectorCache(const VectorCache&) = delete;
  VectorCache& operator=(const VectorCache&) = delete;
  ~VectorCache();

  bool empty() const { return fields_.empty(); }
  void begin_evaluation(Batches batches) { batches_ = batches; }
  uint64_t applied_batch() const { return batches_.applied; }

  // Returns the vectors of a field, which last until the evaluation ends. Null: the memory budget has no room.
  PackedVectors* find_or_create_field_vectors(const search::Definition& index, size_t field, uint32_t first_slot);

  void mark_written_key_stale(std::string_view row_key, uint64_t batch);
  void clear();
  // Gives memory back if the node needs it, or if other vectors could use it. Call it at each tick.
  void evict_under_memory_pressure(Instant now);

 private:
  struct Field;

  MemoryBudget& budget_;
  Batches batches_;
  std::vector<std::unique_ptr<Field>> fields_;
};

}  // namespace cairn::server::indexing
