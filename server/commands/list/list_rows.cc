#include "server/commands/list/list_rows.h"

#include <algorithm>

#include "base/codec.h"

namespace cairn::server {
namespace {
constexpr int kBlockLevels = 3;
constexpr int kBlockBits = 8;  // Each level groups 2^8 blocks of the level below.
constexpr uint64_t kBlockSize = uint64_t{1} << kBlockBits;
constexpr size_t kFractionAt = 9;  // The offset of the fraction in a row name, after the part byte and the position.
constexpr size_t kDeadElementBytesMax = 1024;  // smaller elements stay on disk until their whole block is dead
constexpr size_t kRenumberedBytesMax = 1u << 20;
constexpr uint64_t kRenumberedMax = 4096;
constexpr uint64_t kAllRows = ~uint64_t{0};

std::string numbered_row_name(char part, uint64_t number) {
  std::string name(1, part);
  put_big_u64(name, number);
  return name;
}
std::string row_name_for_position(uint64_t position) { return numbered_row_name('l', position); }
uint64_t position_from_row_name(std::string_view row) { return get_big_u64(row.data() + 1); }
std::string block_prefix(uint64_t position) { return row_name_for_position(position).substr(0, kFractionAt - 1); }

uint64_t block_width(int level) { return uint64_t{1} << (kBlockBits * level); }
uint64_t block_start(int level, uint64_t position) { return position & ~(block_width(level) - 1); }
std::string block_count_delta_row(int level, uint64_t position) {
  return numbered_row_name(static_cast<char>('0' + level), block_start(level, position));
}

// Fractions are digits of 64 bits, and never end with 0. An empty `above` is no bound. Next to an open side the steps
// are small, so repeated inserts beside one element need one digit.
std::string fraction_between(std::string_view below, std::string_view above) {
  constexpr uint64_t kStep = uint64_t{1} << 32;
  std::string fraction;
  for (size_t at = 0;; at += sizeof(uint64_t)) {
    const bool has_low = at < below.size(), has_high = at < above.size();
    const uint64_t low = has_low ? get_big_u64(below.data() + at) : 0;
    const uint64_t high = has_high ? get_big_u64(above.data() + at) : ~uint64_t{0};
    const uint64_t half = (high - low) / 2;
    if (half > 0) {
      const uint64_t step = has_low == has_high ? half : std::min(half, kStep);
      put_big_u64(fraction, has_low ? low + step : high - step);
      return fraction;
    }
    put_big_u64(fraction, low);
    if (low != high) above = {};
  }
}
}  // namespace

List::List(Call& call, std::string_view key) : rows_(call, key, Encoding::kList) {
  if (size() == 0) return;
  Decoder in(rows_.header());
  first_ = in.u64();
  end_ = first_ + in.varint();
  edited_blocks_ = in.varint();
  large_elements_ = in.u8() != 0;
  if (!in.ok()) call.refuse(kCorruptRow);
}

void List::save() {
  if (new_edited_block_ && edited_blocks_ > size() && size() <= kRenumberedMax) rewrite_without_position_gaps();
  std::string header;
  put_u64(header, first_);
  put_varint(header, end_ - first_);
  put_varint(header, edited_blocks_);
  put_u8(header, large_elements_);
  rows_.save_or_delete_if_empty(header);
}

// Gaps pile up behind an element that stays while others come and go, as in a worker's list of running jobs.
void List::rewrite_without_position_gaps() {
  std::vector<std::string> elements;
  size_t bytes = 0;
  visit_from_end(End::kLow, size(), [&](std::string_view, std::string_view element) {
    bytes += elements.emplace_back(element).size();
    return bytes <= kRenumberedBytesMax;
  });
  if (bytes > kRenumberedBytesMax) return;
  remove_from_end(End::kLow, size());
  for (const std::string& element : elements) push(End::kHigh, element);
}

Interval List::live_row_interval() const { return {row_name_for_position(first_), row_name_for_position(end_)}; }

void List::visit_from_end(End from, uint64_t expected, const Collection::Visit& visit) {
  uint64_t left = size();
  if (left == 0) return;
  rows_.scan_rows(live_row_interval(), {from, expected},
                  [&](std::string_view row, std::string_view element) { return visit(row, element) && --left > 0; });
}

void List::visit_from_row(std::string_view row, const Collection::Visit& visit) {
  Interval rows = live_row_interval();
  if (!row.empty()) rows.from = row;
  rows_.scan_rows(rows, {.expected = size() + 1}, visit);
}

void List::visit_slice(Slice slice, End from, const Collection::Visit& visit) {
  if (slice.count == 0 || !rows_.call().expect(slice.count)) return;
  const std::string start = row_name_at_index(from == End::kLow ? slice.first : slice.first + slice.count - 1);
  if (!rows_.call().ok()) return;
  uint64_t left = slice.count;
  const auto see = [&](std::string_view row, std::string_view element) { return visit(row, element) && --left > 0; };
  if (slice.count > 1) {
    Interval rows = live_row_interval();
    from == End::kLow ? rows.from = start : rows.to = next_name(start);
    rows_.scan_rows(rows, {from, slice.count}, see);
  } else if (const auto element = rows_.get_row(start)) {
    see(start, *element);
  }
  if (left > 0) rows_.call().refuse(kCorruptRow);
}

std::string List::row_name_at_index(uint64_t index) {
  if (edited_blocks_ == 0) return row_name_for_position(first_ + index);
  std::optional<std::string> row;
  if (const uint64_t behind = size() - 1 - index; std::min(index, behind) < kBlockSize) {
    row =
        rows_.row_name_at_offset(live_row_interval(), index < behind ? End::kLow : End::kHigh, std::min(index, behind));
  } else {
    uint64_t position = first_;
    bool edited = false;
    for (int level = kBlockLevels; level > 0; --level) edited = seek_block_containing_index(level, position, index);
    if (!edited) return row_name_for_position(position + index);
    row = rows_.row_name_at_offset({row_name_for_position(position), row_name_for_position(end_)}, End::kLow, index);
  }
  if (!row) rows_.call().refuse(kCorruptRow);
  return row.value_or(row_name_for_position(first_));
}

// Moves `position` to the block of this level that holds the `index`-th element from there, and lowers `index` by the
// elements that it passes. True: that block has a difference row.
bool List::seek_block_containing_index(int level, uint64_t& position, uint64_t& index) {
  bool inside = false;
  const Interval rows{block_count_delta_row(level, position), next_name(block_count_delta_row(level, end_))};
  rows_.scan_rows(rows, {.expected = kBlockSize}, [&](std::string_view row, std::string_view difference) {
    const uint64_t start = std::max(position_from_row_name(row), position),
                   behind = position_from_row_name(row) + block_width(level);
    if (index < start - position) return false;
    index -= start - position;
    position = start;
    const uint64_t elements = behind - start + Decoder(difference).u64();
    inside = index < elements;
    if (inside) return false;
    index -= elements;
    position = behind;
    return true;
  });
  if (inside) return true;
  const uint64_t target = position + index;
  position = std::max(position, block_start(level, target));
  index = target - position;
  return false;
}

void List::put_element_row(std::string_view row, std::string_view element) {
  large_elements_ = large_elements_ || element.size() > kDeadElementBytesMax;
  rows_.put_row(row, element);
}

void List::push(End end, std::string_view element) {
  put_element_row(row_name_for_position(end == End::kLow ? --first_ : end_++), element);
  ++rows_.count;
}

void List::set(uint64_t index, std::string_view element) { put_element_row(row_name_at_index(index), element); }

// A row of level 1 stays with a difference of 0: it marks a block that may have gaps and fractions.
void List::adjust_block_counts(uint64_t position, int64_t change) {
  for (int level = 1; level <= kBlockLevels; ++level) {
    const std::string row = block_count_delta_row(level, position);
    const auto before = rows_.get_row(row);
    if (level == 1 && !before) {
      ++edited_blocks_;
      new_edited_block_ = true;
    }
    const uint64_t difference = (before ? Decoder(*before).u64() : 0) + static_cast<uint64_t>(change);
    std::string value;
    put_u64(value, difference);
    if (level == 1 || difference != 0) {
      rows_.put_row(row, value);
    } else if (before) {
      rows_.remove_row(row);
    }
  }
}

void List::insert_between(std::string_view previous_row, std::string_view next_row, std::string_view element) {
  const uint64_t position = position_from_row_name(previous_row);
  const std::string_view bound = position_from_row_name(next_row) == position ? next_row.substr(kFractionAt) : "";
  put_element_row(row_name_for_position(position) + fraction_between(previous_row.substr(kFractionAt), bound), element);
  adjust_block_counts(position, 1);
  ++rows_.count;
}

void List::erase(std::span<const std::string> rows) {
  int64_t change = 0;
  for (size_t i = 0; i < rows.size(); ++i) {
    rows_.remove_row(rows[i]);
    --change;
    const uint64_t block = block_start(1, position_from_row_name(rows[i]));
    if (i + 1 < rows.size() && block_start(1, position_from_row_name(rows[i + 1])) == block) continue;
    adjust_block_counts(block, std::exchange(change, 0));
  }
  rows_.count -= rows.size();
}

void List::remove_from_end(End end, uint64_t count) {
  if (count == size()) {
    rows_.delete_key_and_reset(/*keep_expiry=*/true);
    first_ = end_ = kMiddle;
    edited_blocks_ = 0;
    return;
  }
  if (count == 0) return;
  const bool low = end == End::kLow;
  const std::string row = row_name_at_index(low ? count : size() - 1 - count);
  if (!rows_.call().ok()) return;
  const uint64_t survivor = position_from_row_name(row);
  const uint64_t from = low ? first_ : survivor + 1, to = low ? survivor : end_;  // The positions that are removed.
  if (edited_blocks_ > 0) {
    remove_rows_in_edited_blocks(
        low ? Interval{row_name_for_position(from), row} : Interval{next_name(row), row_name_for_position(to)}, from,
        to, survivor);
  }
  if (const uint64_t edge = low ? first_ : end_ - 1; block_start(1, edge) != block_start(1, survivor))
    rows_.discard_rows_between(block_prefix(edge), block_prefix(survivor));
  // Removed elements otherwise stay on disk until their whole block is dead. In a short list, such as a capped one,
  // they would take many times the space of the live ones. Under a size limit they would count as data.
  if (large_elements_ || rows_.call().ctx.rows.cache.limited || size() - count < kBlockSize) {
    const uint64_t block = block_start(1, survivor);
    for (uint64_t at = std::max(from, block); at < std::min(to, block + kBlockSize); ++at)
      rows_.remove_row(row_name_for_position(at));
  }
  low ? first_ = to : end_ = from;
  rows_.count -= count;
}

// A later push overwrites a dead row only if it has no fraction. So edited blocks lose their rows one by one.
void List::remove_rows_in_edited_blocks(const Interval& rows, uint64_t from, uint64_t to, uint64_t survivor) {
  const Interval marks{block_count_delta_row(1, std::min(from, survivor)),
                       next_name(block_count_delta_row(1, std::max(to - 1, survivor)))};
  for (const std::string& mark : rows_.list_row_names(marks, End::kLow, kAllRows)) {
    const uint64_t start = position_from_row_name(mark), behind = start + kBlockSize;
    const Interval inside{std::max(rows.from, row_name_for_position(start)),
                          std::min(rows.to, row_name_for_position(behind))};
    const std::vector<std::string> dead = rows_.list_row_names(inside, End::kLow, kAllRows);
    for (const std::string& row : dead) rows_.remove_row(row);
    const uint64_t positions = std::min(to, behind) - std::max(from, start);
    if (positions != dead.size()) adjust_block_counts(start, static_cast<int64_t>(positions - dead.size()));
    if (start == block_start(1, survivor)) continue;
    rows_.remove_row(mark);
    --edited_blocks_;
  }
}

}  // namespace cairn::server
