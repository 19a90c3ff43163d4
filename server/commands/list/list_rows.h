// A list as rows (docs/internals/formats/collections.md). No element moves when its neighbours change.
#pragma once

#include <optional>
#include <span>
#include <string>

#include "server/commands/collection/collection.h"

namespace cairn::server {

// A list whose elements are rows, each named by its position. Positions are consecutive until an edit in the middle
// leaves a gap or adds a fractional position. Extra rows then record, for a block of positions, the difference between
// its number of elements and its number of positions.
class List {
 public:
  List(Call& call, std::string_view key);

  bool usable() { return rows_.usable(); }
  Collection& rows() { return rows_; }
  uint64_t size() const { return rows_.count; }

  // The next three functions call `visit(row, element)`. A slice must lie within the list.
  void visit_from_end(End from, uint64_t expected, const Collection::Visit& visit);
  // Walks upwards from the row, or from the first element if `row` is empty.
  void visit_from_row(std::string_view row, const Collection::Visit& visit);
  void visit_slice(Slice slice, End from, const Collection::Visit& visit);

  void push(End end, std::string_view element);
  void remove_from_end(End end, uint64_t count);  // Removes `count` elements from one end. Requires: count <= size().
  void set(uint64_t index, std::string_view element);
  // `previous_row` and `next_row` are the rows of two neighbours.
  void insert_between(std::string_view previous_row, std::string_view next_row, std::string_view element);
  void erase(std::span<const std::string> rows);
  void save();

 private:
  static constexpr uint64_t kMiddle = uint64_t{1} << 63;

  Interval live_row_interval() const;
  std::string row_name_at_index(uint64_t index);
  bool seek_block_containing_index(int level, uint64_t& position, uint64_t& index);
  void put_element_row(std::string_view row, std::string_view element);
  void adjust_block_counts(uint64_t position, int64_t change);
  void remove_rows_in_edited_blocks(const Interval& rows, uint64_t from, uint64_t to, uint64_t survivor);
  void rewrite_without_position_gaps();

  Collection rows_;
  uint64_t first_ = kMiddle, end_ = kMiddle;  // Rows outside of these positions are no longer part of the list.
  uint64_t edited_blocks_ = 0;
  bool large_elements_ = false;  // The list has had large elements.
  bool new_edited_block_ = false;
};

}  // namespace cairn::server
