#include "server/replica/evaluation/committed_rows.h"

#include <algorithm>
#include <functional>

#include "base/codec.h"
#include "storage/tablet/tablet.h"

namespace cairn::server {
namespace {
constexpr size_t kLargePagesAtOnce = 4;  // each may be a string of 32 MiB, or a whole hash

std::string page_name(const storage::RowPage& page) {
  std::string name;
  put_bytes(name, page.prefix);
  put_bytes(name, page.start_after);
  put_u8(name, page.start_included ? 1 : 0);
  put_u8(name, page.reverse ? 1 : 0);
  put_bytes(name, page.bound);
  put_varint(name, page.value_bytes_max);
  put_varint(name, page.rows_max);
  put_varint(name, std::min(page.bytes_max, kFetchedBytesMax));
  return name;
}
}  // namespace

void FetchedRows::add(std::vector<std::string> rows, const std::vector<storage::RowPage>& pages,
                      storage::FetchResult result) {
  for (const auto& row : result.rows) bytes_ += row ? row->size() : 0;
  for (const auto& page : result.prefixes) {
    for (const auto& [key, value] : page) bytes_ += key.size() + value.size();
  }
  for (size_t i = 0; i < rows.size() && i < result.rows.size(); ++i) {
    rows_[std::move(rows[i])] = std::move(result.rows[i]);
  }
  ++fetches_;
  for (size_t i = 0; i < pages.size() && i < result.prefixes.size(); ++i) {
    pages_[page_name(pages[i])] = {std::move(result.prefixes[i]), fetches_};
  }
}

const std::optional<std::string>* FetchedRows::row(std::string_view key) const {
  const auto found = rows_.find(key);
  return found == rows_.end() ? nullptr : &found->second;
}

const PageRows* FetchedRows::page(const storage::RowPage& page) const {
  const auto found = pages_.find(page_name(page));
  return found == pages_.end() ? nullptr : &found->second.rows;
}

bool FetchedRows::brought_together(const std::vector<storage::RowPage>& pages) const {
  std::optional<uint64_t> fetch;
  return std::ranges::all_of(pages, [&](const storage::RowPage& page) {
    const auto found = pages_.find(page_name(page));
    if (found != pages_.end() && !fetch) fetch = found->second.fetch;
    return found != pages_.end() && found->second.fetch == fetch;
  });
}

storage::Lookup CommittedRows::get_traced(std::string_view row_key, uint64_t hash) {
  return traced_.get(tablet_, row_key, hash, fetched_ != nullptr && fetched_->row(row_key) != nullptr);
}

RowResult CommittedRows::get_fetched(std::string_view row_key) {
  if (const auto* row = fetched_ == nullptr ? nullptr : fetched_->row(row_key)) {
    if (!*row) return {RowState::kAbsent, {}};
    return {RowState::kFound, **row};
  }
  missing_.rows.emplace_back(row_key);
  return {RowState::kNeedsRows, {}};
}

// Asks for the page. Of large ones only some are read at once: the others are asked for again.
RowState CommittedRows::miss(const storage::RowPage& page) {
  if (page.rows_max == ~0ull && page.bytes_max == ~0ull && ++large_missing_ > kLargePagesAtOnce)
    return RowState::kNeedsRows;
  missing_.prefixes.emplace_back(page).bytes_max = std::min(page.bytes_max, kFetchedBytesMax);
  return RowState::kNeedsRows;
}

bool CommittedRows::scan_memory(const storage::RowPage& page, const RowVisit& visit) {
  if (traced_.explains()) traced_.scan(tablet_);
  const bool bounded = page.rows_max != ~0ull || page.bytes_max != ~0ull;
  return bounded ? tablet_.scan(page, visit) : tablet_.scan(page.prefix, page.start_after, visit);
}

RowState CommittedRows::visit(const storage::RowPage& page, const RowVisit& visit, RowView::PageEnd& end) {
  const PageRows* const fetched = fetched_ == nullptr || only_memory_ ? nullptr : fetched_->page(page);
  if (fetched == nullptr) {
    if (visit_to_end(page, visit, end, [&](auto see) { return scan_memory(page, see); })) return RowState::kFound;
    return only_memory_ ? RowState::kNeedsRows : miss(page);
  }
  // The rows are collected first: a scan that breaks off for want of a block must not have visited anything.
  size_t expected_bytes = 0;
  for (const auto& [key, value] : *fetched) expected_bytes += key.size() + value.size() + 2 * sizeof(uint32_t);
  std::string copies;
  copies.reserve(std::min(expected_bytes, kPageFetchBytes));
  const bool in_memory = scan_memory(page, [&](std::string_view key, std::string_view value) {
    put_bytes(copies, key);
    put_bytes(copies, value);
    return true;
  });
  std::vector<std::pair<std::string_view, std::string_view>> rows;
  rows.reserve(fetched->size());
  if (!in_memory) rows.assign(fetched->begin(), fetched->end());
  for (Decoder in(copies); in_memory && !in.at_end();) {
    const std::string_view key = in.bytes();
    rows.emplace_back(key, in.bytes());
  }
  uint64_t bytes = 0;
  for (const auto& [key, value] : rows) bytes += key.size() + value.size();
  end.complete = !page.full(rows.size(), bytes);
  end.reached = end.complete ? "" : rows.back().first;
  (void)std::ranges::all_of(rows, [&](const auto& row) { return visit(row.first, row.second); });
  return RowState::kFound;
}

bool CommittedRows::read_together(const std::vector<storage::RowPage>& pages, std::vector<RowView::PageKeys>& found,
                                  const std::function<bool()>& read) {
  only_memory_ = true;
  const bool in_memory = read();
  only_memory_ = false;
  if (in_memory) return true;
  if (fetched_ == nullptr || !fetched_->brought_together(pages)) {
    for (const storage::RowPage& page : pages) (void)miss(page);
    return false;
  }
  found.assign(pages.size(), {});
  for (size_t i = 0; i < pages.size(); ++i) {
    const auto take = [&keys = found[i].keys](std::string_view key, std::string_view /*value*/) {
      keys.emplace_back(key);
      return true;
    };
    (void)visit_to_end(pages[i], take, found[i].end, [&](auto see) {
      for (const auto& [key, value] : *fetched_->page(pages[i])) see(key, value);
      return true;
    });
  }
  return true;
}

uint64_t memory_for_pages(const storage::FetchRequest& request) {
  constexpr uint64_t kUnlimitedPageBytes = 8U << 20;
  const auto unlimited = [](const storage::RowPage& page) {
    return page.rows_max == UINT64_MAX && page.bytes_max > kUnlimitedPageBytes;
  };
  return std::ranges::any_of(request.prefixes, unlimited) ? kUnlimitedPageBytes : kPageFetchBytes;
}

}  // namespace cairn::server
