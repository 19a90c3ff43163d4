#include "server/coordination/transactions/key_listing.h"

namespace cairn::server {
namespace {
// The memory per listed key besides its name. It matters, because names are short.
constexpr uint64_t kListedRowOverhead = 64;
}  // namespace

const RowAnswer::Page* KeyListing::find_page_after(std::string_view pattern, std::string_view position) const {
  const auto pages = pages_.find(pattern);
  if (pages == pages_.end()) return nullptr;
  const auto behind = pages->second.upper_bound(position);
  if (behind == pages->second.begin()) return nullptr;
  const RowAnswer::Page& page = std::prev(behind)->second;
  return position < page.end.reached ? &page : nullptr;
}

void KeyListing::set_wanted_page(std::string_view pattern, std::string_view position) {
  wanted_ = {std::string(position), page_rows_, std::string(pattern)};
}

bool KeyListing::store_page(RowAnswer::Page page) {
  if (!wanted_ || page.end.reached <= wanted_->start_after) return false;
  bytes_ += wanted_->pattern.size() + wanted_->start_after.size() + kListedRowOverhead;
  for (const auto& [row_key, value] : page.rows) bytes_ += row_key.size() + value.size() + kListedRowOverhead;
  pages_[wanted_->pattern][wanted_->start_after] = std::move(page);
  wanted_.reset();
  return true;
}

}  // namespace cairn::server
