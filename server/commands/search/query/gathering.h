// What one stage has made of its rows so far: the best of them, or their groups.
#pragma once

#include "server/commands/search/query/plan.h"

namespace cairn::server::search {

// The encoded values of each row, by its rank.
using RankedRows = std::map<std::string, std::string, std::less<>>;
void take_row(std::string_view encoded, Row& row);  // The row keeps its width.

class Gathering {
 public:
  // `hint` is one of another gathering of this stage.
  explicit Gathering(const Stage& stage, std::string_view hint = {}) : stage_(stage), hint_(hint) {}

  // Runs the steps. `order` differs from that of all other rows. True: the row is among the best, and needs keep().
  bool admit(Row& row, std::string_view order, Work& work);
  void keep(const Row& row, Work& work);

  std::string page() const;
  bool merge(std::string_view page);  // false: it is damaged
  std::string hint() const;           // No row with this rank or a higher one can enter. Empty: any can.
  size_t bytes() const { return bytes_; }
  uint64_t total() const { return stage_.groups ? groups_.size() : passed_; }  // before the cut
  RankedRows finish();                                                         // the rows that go on

 private:
  using Group = std::vector<std::unique_ptr<Reduction>>;

  bool can_enter(std::string_view rank) const;
  void insert(std::string_view rank, std::string encoded);
  Group& group(std::string_view values);
  void add_to_groups(const Row& row, std::string_view order, Work& work);

  const Stage& stage_;
  std::string hint_;
  uint64_t passed_ = 0;  // the filters
  size_t bytes_ = 0;
  RankedRows rows_;
  std::map<std::string, Group, std::less<>> groups_;
  std::string rank_;  // The rank of the last row.
  Row stack_;
};

}  // namespace cairn::server::search
