// The vectors of one field in one range, packed in the memory of its leader (docs/design/indexes.md#vectors).
#pragma once

#include <map>
#include <set>

#include "base/memory_budget.h"
#include "server/commands/index/candidates.h"
#include "server/commands/search/query/vector_codes.h"

namespace cairn::server::indexing {

// Returns how much more memory all packed vectors of a node may take.
uint64_t memory_left_for_packed_vectors(const MemoryBudget& budget);

// Packed vectors only rule documents out. A query reads and judges all others itself.
//
// Writes are numbered by the batches of the leader's Evaluator. `applied` is always a batch whose writes, and all
// earlier ones, the caller's reads are sure to see.
//
// Invariant: a packed vector is the committed one of its key, unless the key is among the unread ones. Every document
// below listed_to() that has a vector is packed or unread.
// Thread safety: on the range loop.
class PackedVectors {
 public:
  // `from` is the first position of the range. Every write after the batch `newest` must be told to mark_key_stale().
  PackedVectors(search::VectorFormat format, std::string from, uint64_t newest, MemoryBudget& budget);

  void mark_key_stale(std::string_view position, uint64_t batch);
  // So many keys were written without a query that packing them anew costs no more than keeping them.
  bool has_too_many_stale_keys() const;

  const std::string& listed_to() const { return listed_to_; }
  // `all` has every document from listed_to() or before, up to its `next`.
  void register_scanned_keys(const Candidates& all, uint64_t applied);

  // Whether the document should be read, and given to store_or_erase_vector().
  bool should_cache_vector(std::string_view position, uint64_t applied_batch) const;
  // Requires: should_cache_vector().
  void store_or_erase_vector(std::string_view position, std::span<const std::string_view> vectors);

  // A packed document that a query has found to be in the index stays known as that until its key is written. Both
  // functions do nothing for a caller that may lack a write.
  void mark_known_as_indexed(std::string_view position, uint64_t applied);
  bool is_known_as_indexed(std::string_view position, uint64_t applied) const;

  // Returns the least distance that the document may have. It is infinite for one that has no vector.
  double distance_lower_bound(std::string_view position, const search::DistanceBounds& query) const;

  struct Scan {
    Candidates candidates;
    double farthest;
  };
  // Returns the next documents that may lie within the distance `farthest`. If `nearest` is not 0, the result may have
  // a lower `farthest`, within which this many of its documents seem to lie. Requires: from < to <= listed_to().
  Scan find_candidates_within_distance(std::string_view from, std::string_view to, const search::DistanceBounds& query,
                                       double farthest, size_t nearest) const;

 private:
  // Consecutive documents, sorted by position. Each has a length, and codes_per_vector_ codes.
  struct Block {
    std::vector<std::string> positions;
    std::vector<double> lengths;
    std::vector<int16_t> codes;

    size_t lower_bound_row(std::string_view position) const;
    bool has_position_at_row(size_t row, std::string_view position) const;
    uint64_t array_bytes() const;
    void shrink_to_fit();
  };
  using Blocks = std::map<std::string, Block, std::less<>>;

  Blocks::const_iterator block_of(std::string_view position) const { return std::prev(blocks_.upper_bound(position)); }
  bool has_cached_vector(std::string_view position) const;
  void insert_row(Block& block, size_t row, std::string_view position);
  void erase_row(Block& block, size_t row);
  void split_block_in_half(Block& block);
  void adjust_memory_reservation(uint64_t added, uint64_t removed);

  const search::VectorFormat format_;
  const size_t codes_per_vector_, block_rows_max_;
  const uint64_t unnoted_batch_;  // The writes up to this batch were made before this object.
  MemoryBudget& budget_;
  MemoryReservation memory_;
  std::string listed_to_;
  Blocks blocks_;  // Each lies under the lowest position that it may have. The first one has the empty position.
  size_t rows_ = 0;
  // The keys that every query reads, each with the batch of its last write, or with 0 if it was only listed.
  std::map<std::string, uint64_t, std::less<>> unread_;
  std::set<std::string, std::less<>> indexed_;  // None of them is unread.
  uint64_t last_batch_ = unnoted_batch_;        // No write of a key has a later batch.
};

}  // namespace cairn::server::indexing
