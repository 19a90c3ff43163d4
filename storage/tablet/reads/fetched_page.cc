#include "storage/tablet/reads/fetched_page.h"

#include <algorithm>

#include "storage/version/cursors.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kMoreRowsMin = 64;
constexpr uint64_t kDeletedBytesMax = 4U << 20;

// The rows count as older than every deleted prefix. The cursor goes only in the page's direction.
class FetchedCursor final : public TwoWayCursor {
 public:
  explicit FetchedCursor(const FetchedPage& page) : page_(page) {}
  CursorState seek(std::string_view lower) override {
    return show(std::ranges::partition_point(page_.disk, [&](const auto& row) { return row.first < lower; }));
  }
  CursorState seek_back(std::string_view upper) override {
    return show(std::ranges::partition_point(page_.disk,
                                             [&](const auto& row) { return !upper.empty() && row.first >= upper; }));
  }
  CursorState next() override { return show(std::next(at_)); }
  const Row& row() const override { return row_; }

 private:
  CursorState show(KeysAndValues::const_iterator at) {
    at_ = at;
    if (at == page_.disk.end()) return page_.complete ? CursorState::kEnd : CursorState::kNeedsDisk;
    row_ = {at->first, at->second};
    return CursorState::kRow;
  }

  const FetchedPage& page_;
  KeysAndValues::const_iterator at_;
  Row row_;
};
}  // namespace

void FetchedPage::want_more(const RowPage& page) {
  rows_wanted = std::max(rows_wanted, disk.size() + std::max<uint64_t>(disk.size(), kMoreRowsMin));
  bytes_wanted = bytes + std::min(page.bytes_max, ~bytes);
}

bool FetchedPage::is_mostly_deleted() const { return bytes > 2 * bytes_left + kDeletedBytesMax; }

void FetchedPage::clear() {
  disk.clear();
  bytes = 0;
  complete = true;
}

void NewerRows::confirm(std::vector<Stretch> found, uint64_t steps_max) {
  for (Stretch& stretch : found) {
    std::vector<std::string_view> written;
    for (const auto& table : memtables_) {
      MemtableCursor cursor(*table);
      for (auto at = cursor.seek(stretch.begin); at == CursorState::kRow && cursor.row().key < stretch.end;
           at = cursor.next()) {
        if (steps_max == 0) {
          stretch.end = cursor.row().key;
          break;
        }
        --steps_max;
        if (cursor.row().kind == OpKind::kPut) written.push_back(cursor.row().key);
      }
    }
    empty_.add(std::move(stretch));
    for (const std::string_view key : written) empty_.written(key);
  }
}

std::optional<KeysAndValues> NewerRows::merge_with(FetchedPage& older, const RowPage& page, bool all_rows) {
  std::vector<std::unique_ptr<TwoWayCursor>> children;
  std::vector<PrefixView> prefixes;
  for (const auto& table : memtables_) {
    children.push_back(std::make_unique<MemtableCursor>(*table));
    if (!table->prefixes().empty()) prefixes.push_back({&table->prefixes()});
  }
  children.push_back(std::make_unique<FetchedCursor>(older));
  StretchFinder finder(empty_, StretchFinder::Sees::kAll, passed_max_ - passed_);
  MergeCursor cursor(std::move(children), std::move(prefixes));
  cursor.stay_within(page);
  cursor.leap_with(finder);
  KeysAndValues rows;
  older.bytes_left = 0;
  const auto take = [&](std::string_view key, std::string_view value) {
    older.bytes_left += key.size() + value.size();
    rows.emplace_back(key, value);
    return true;
  };
  CursorState state = CursorState::kEnd;
  const bool whole = visit_page(cursor, page, ~uint64_t{0}, take, state);
  passed_ += finder.passed();
  // The job has left out the rows that the page skips.
  if (all_rows && page.skip == nullptr) {
    for (Stretch& stretch : finder.take_found()) {
      noted_ += stretch.rows;
      empty_.add(std::move(stretch));
    }
  }
  return whole ? std::optional(std::move(rows)) : std::nullopt;
}

}  // namespace cairn::storage
