#include "server/commands/collection/algebra.h"

#include <algorithm>
#include <bit>
#include <vector>

#include "base/steps.h"
#include "server/commands/collection/members.h"

namespace cairn::server {
namespace {
constexpr size_t kFirstPieceRows = 256;
constexpr size_t kPieceRowsMin = 16;
constexpr size_t kPieceRowsMax = 2048;
constexpr size_t kRowsOfAllPieces = size_t{1} << 18;  // Many sources get smaller pieces.

struct SourceRow {
  std::string name, value;
};

// A cursor reads the member rows of one source in pieces.
class MemberCursor {
 public:
  MemberCursor(std::deque<Collection>& sources, size_t source)
      : rows_(&sources[source]),
        source_(source),
        piece_rows_(std::clamp(kRowsOfAllPieces / sources.size(), kPieceRowsMin, kPieceRowsMax)) {}

  size_t source() const { return source_; }
  // Returns the current row, or null at the end. It is valid until the first peek() after an advance().
  const SourceRow* peek() {
    count_step();
    if (next_ == piece_.size() && !ended_) refill();
    return next_ < piece_.size() ? &piece_[next_] : nullptr;
  }
  void advance() { ++next_; }
  // Advances the cursor to the named row, and returns its value.
  std::optional<std::string_view> find(std::string_view name) {
    const SourceRow* row = peek();
    for (; row != nullptr && row->name < name; row = peek()) advance();
    return row != nullptr && row->name == name ? std::optional<std::string_view>(row->value) : std::nullopt;
  }

 private:
  // A packed source has an order of its own, so it is read at once and sorted as rows would be.
  void read_packed() {
    piece_.reserve(rows_->count);
    visit_members(*rows_, [&](std::string_view member, std::string_view value) {
      piece_.push_back({row_name_for_member(member), std::string(value)});
      return rows_->call().reserve_memory(member.size());
    });
    std::ranges::sort(piece_, {}, &SourceRow::name);
    ended_ = true;
  }

  void refill() {
    if (rows_->packed() != nullptr) return read_packed();
    const size_t wanted = std::min(std::max(2 * piece_.size(), kFirstPieceRows), piece_rows_);
    Interval rest = interval_of_all_member_rows();
    if (!piece_.empty()) rest.from = next_name(piece_.back().name);
    piece_.clear();
    next_ = 0;
    rows_->scan_rows(rest, {.expected = wanted}, [&](std::string_view name, std::string_view value) {
      piece_.push_back({std::string(name), std::string(value)});
      return piece_.size() < wanted;
    });
    ended_ = piece_.size() < wanted;
  }

  Collection* rows_;
  size_t source_;
  size_t piece_rows_;
  std::vector<SourceRow> piece_;
  size_t next_ = 0;
  bool ended_ = false;
};

// A merge gives the rows of many sources in the order of their names.
class MergedMembers {
 public:
  // The first pieces of all sources come with one fetch.
  MergedMembers(std::deque<Collection>& sources, std::span<const size_t> chosen) : call_(sources.front().call()) {
    uint64_t rows = 0;
    for (const size_t source : chosen) rows += sources[source].count;
    call_.expect(rows);
    if (call_.ctx.rows.work.exceeded()) return;
    cursors_.reserve(chosen.size());
    for (const size_t source : chosen) enter(cursors_.emplace_back(sources, source));
  }

  // Returns the lowest remaining row name, or null at the end.
  const std::string* lowest() {
    for (MemberCursor* cursor : taken_) {
      cursor->advance();
      enter(*cursor);
    }
    taken_.clear();
    return heap_.empty() || !call_.ok() ? nullptr : &heap_.front().row->name;
  }
  // All rows of the name that lowest() gave leave the merge. They last until the next lowest().
  void take(std::vector<SourceValue>& values) {
    values.clear();
    for (const std::string& name = heap_.front().row->name; !heap_.empty() && heap_.front().row->name == name;) {
      call_.spend(static_cast<uint64_t>(std::bit_width(heap_.size())) / 2);
      std::ranges::pop_heap(heap_, later);
      values.push_back({heap_.back().cursor->source(), heap_.back().row->value});
      taken_.push_back(heap_.back().cursor);
      heap_.pop_back();
    }
  }

 private:
  struct Head {
    const SourceRow* row;
    MemberCursor* cursor;
  };
  static bool later(const Head& a, const Head& b) { return a.row->name > b.row->name; }

  void enter(MemberCursor& cursor) {
    const SourceRow* row = cursor.peek();
    if (row == nullptr) return;
    heap_.push_back({row, &cursor});
    std::ranges::push_heap(heap_, later);
  }

  Call& call_;
  std::vector<MemberCursor> cursors_;
  std::vector<Head> heap_;
  std::vector<MemberCursor*> taken_;
};

// Looking up each member of `driver` costs less than reading such a source.
bool is_much_larger(const Collection& source, const Collection& driver) {
  return source.count / WorkBudget::kRow > driver.count;
}

void visit_union(std::deque<Collection>& sources, const CombinedVisit& visit) {
  std::vector<size_t> chosen;
  for (size_t i = 0; i < sources.size(); ++i) {
    if (sources[i].count > 0) chosen.push_back(i);
  }
  MergedMembers merged(sources, chosen);
  std::vector<SourceValue> values;
  while (const std::string* name = merged.lowest()) {
    merged.take(values);
    if (!visit(member_from_row_name(*name), values)) return;
  }
}

void visit_difference(std::deque<Collection>& sources, const CombinedVisit& visit) {
  Collection& first = sources.front();
  std::vector<size_t> read, asked;
  for (size_t i = 1; i < sources.size(); ++i) {
    if (sources[i].count > 0) (is_much_larger(sources[i], first) ? asked : read).push_back(i);
  }
  if (first.count == 0 || !first.call().expect(first.count * (1 + asked.size()))) return;
  MergedMembers others(sources, read);
  std::vector<SourceValue> values;
  for (MemberCursor cursor(sources, 0); const SourceRow* row = cursor.peek(); cursor.advance()) {
    const std::string* other = others.lowest();
    for (; other != nullptr && *other < row->name; other = others.lowest()) others.take(values);
    if (other != nullptr && *other == row->name) continue;
    if (std::ranges::any_of(asked, [&](size_t i) {
          return find_member_value(sources[i], member_from_row_name(row->name)).has_value();
        }))
      continue;
    values.assign(1, {0, row->value});
    if (first.call().ok() && !visit(member_from_row_name(row->name), values)) return;
  }
}

// Searching a packed set costs less than sorting it.
bool is_packed_set(Collection& source) { return source.packed() != nullptr && source.encoding() == Encoding::kSet; }

// Iterates over the smallest source and looks its members up in the others, which bounds the number of lookups.
void visit_intersection(std::deque<Collection>& sources, const CombinedVisit& visit) {
  const auto smallest = std::ranges::min_element(sources, {}, &Collection::count);
  const auto driver = static_cast<size_t>(smallest - sources.begin());
  if (!smallest->call().expect(smallest->count * sources.size())) return;
  std::vector<SourceValue> values;
  if (std::ranges::all_of(sources, is_packed_set)) {
    for (size_t i = 0; i < sources.size(); ++i) values.push_back({i, {}});
    return visit_members(*smallest, [&](std::string_view member, std::string_view /*value*/) {
      const auto has_it = [&](Collection& source) {
        return &source == &*smallest || find_member_value(source, member);
      };
      return smallest->call().spend(sources.size() - 1) &&
             (!std::ranges::all_of(sources, has_it) || visit(member, values));
    });
  }
  std::vector<MemberCursor> cursors;
  cursors.reserve(sources.size());
  for (size_t i = 0; i < sources.size(); ++i) cursors.emplace_back(sources, i);
  for (MemberCursor& cursor = cursors[driver]; const SourceRow* row = cursor.peek(); cursor.advance()) {
    values.clear();
    for (size_t i = 0; i < sources.size(); ++i) {
      const auto value = is_much_larger(sources[i], *smallest)
                             ? find_member_value(sources[i], member_from_row_name(row->name))
                             : cursors[i].find(row->name);
      if (!value) break;
      values.push_back({i, *value});
    }
    if (values.size() == sources.size() && smallest->call().ok() && !visit(member_from_row_name(row->name), values))
      return;
  }
}
}  // namespace

void visit_set_operation_result(Algebra algebra, std::deque<Collection>& sources, const CombinedVisit& visit) {
  switch (algebra) {
    case Algebra::kUnion: visit_union(sources, visit); break;
    case Algebra::kDifference: visit_difference(sources, visit); break;
    case Algebra::kIntersection: visit_intersection(sources, visit); break;
  }
}

}  // namespace cairn::server
