// What one stage has made of its rows so far: the best of them, or their groups.
#pragma once

#include "server/commands/search/query/plan.h"

namespace cairn::server::search {

inline constexpr size_t kGatheredRowBytes = 128;  // The memory that a row or group takes beside its text.

// The encoded values of each row, by its rank.
using RankedRows = std::map<std::string, std::string, std::less<>>;
void decode_result_row(std::string_view encoded, Row& row);  // The row keeps its width.

class Gathering {
 public:
  // `hint` is the cutoff_rank() of another Gathering of the same stage.
  explicit Gathering(const Stage& stage, std::string_view hint = {}) : stage_(stage), hint_(hint) {}

  // Runs the stage's APPLY and FILTER steps on a row. `order` is a tie-breaker that is unique to the row. Returns true
  // if the row is among the best so far; the caller must then call keep_ranked_row().
  bool filter_then_group_or_rank(Row& row, std::string_view order, Work& work);
  void keep_ranked_row(const Row& row, Work& work);
  void keep_key(std::string_view key) {
    insert_and_evict_worst(rank_, std::string(key));
  }  // Keeps it in the place of the row.
  void count_rows_beyond_limit(uint64_t rows) { passed_ += rows; }
  bool is_rank_within_limit(std::string_view rank) const;

  std::string encode_partial_result() const;
  bool merge_partial_result(std::string_view page);  // False: the page is corrupt.
  std::string cutoff_rank() const;                   // No row with this rank or a higher one can enter. Empty: any can.
  // No row can enter whose first sort key is a number above this. Requires: that key is ascending.
  double first_sort_key_cutoff() const;
  // The first sort key of the last row that can enter, if that is a number. It may be descending.
  std::optional<double> number_at_cutoff() const;
  size_t bytes() const { return bytes_; }
  // The number of rows or groups before LIMIT cuts them.
  uint64_t total() const { return stage_.groups ? groups_.size() : passed_; }
  const RankedRows& rows() const { return rows_; }
  RankedRows take_final_rows();  // Returns the rows that go on to the next stage.

 private:
  using Group = std::vector<std::unique_ptr<ReducerState>>;

  void insert_and_evict_worst(std::string_view rank, std::string encoded);
  Group& find_or_create_group(std::string_view values);
  void add_to_groups(const Row& row, std::string_view order, Work& work);

  const Stage& stage_;
  std::string hint_;
  uint64_t passed_ = 0;  // The number of rows that have passed the filters.
  size_t bytes_ = 0;
  RankedRows rows_;
  std::map<std::string, Group, std::less<>> groups_;
  std::string rank_;  // The rank of the last row.
  Row stack_;
};

}  // namespace cairn::server::search
