#include "server/coordination/transactions/transaction_read_cache.h"

#include <algorithm>

#include "base/key_place.h"
#include "server/commands/generic/scan.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "server/replica/evaluation/background_writes.h"
#include "sharding/key_encoding.h"
#include "sharding/token_keys.h"

namespace cairn::server {
namespace {

constexpr uint64_t kUnbounded = ~uint64_t{0};
// The limits for one request, which the leader serves on its event loop.
constexpr size_t kRowsAtOnce = 2048, kPagesAtOnce = 64;
constexpr uint64_t kPageRows = 8192, kPageBytes = 1U << 20;
// Each round trip repeats the evaluation. Once that costs more than reading ahead would, each trip fetches twice as
// many bytes of the key.
constexpr uint64_t kBytesOfLook = 256, kReadAheadFrom = 16U << 10, kReadAheadMax = 256U << 20;
constexpr uint64_t kFirstPageBytes = 16U << 10, kAllFirstPagesBytes = 32U << 20;

constexpr char kMeta = static_cast<char>(sharding::RowKind::kMeta), kMark = static_cast<char>(sharding::RowKind::kMark);

using Key = TransactionReadCache::Key;

bool is_row_of_kind(const Key& key, std::string_view row_key, char kind) {
  return row_key.size() == key.prefix.size() + 1 && row_key.back() == kind;
}

// Whether the key's meta row proves that this row does not exist. Requires: the meta row is known.
bool is_known_absent(const Key& key, std::string_view row_key) {
  const std::string_view version = version_prefix_of(row_key);
  return !version.empty() && (!key.has_more_rows || get_big_u64(&version[key.prefix.size() + 1]) > key.versions);
}

RowResult to_row_result(const std::optional<std::string>& row) {
  return row ? RowResult{RowState::kFound, *row} : RowResult{};
}

auto first_row_at_or_after(const PageRows& rows, std::string_view row_key) {
  return std::ranges::lower_bound(rows, row_key, {}, [](const auto& row) { return std::string_view(row.first); });
}

// The place between two rows at which the page begins.
auto find_page_start(const PageRows& rows, const storage::RowPage& page) {
  return std::ranges::partition_point(rows, [&](const auto& row) {
    const std::string& key = row.first;
    if (!key.starts_with(page.prefix)) return key < page.prefix;
    if (page.start_after.empty()) return page.reverse;
    return key < page.start_after || (key == page.start_after && page.start_included == page.reverse);
  });
}

template <class See>
void visit_cached_page_rows(const PageRows& rows, const storage::RowPage& page, See visit) {
  auto at = find_page_start(rows, page);
  for (uint64_t count = 0, bytes = 0; at != (page.reverse ? rows.begin() : rows.end()) && !page.full(count, bytes);) {
    const auto& [key, value] = *(page.reverse ? --at : at++);
    if (!page.reaches(key) || !visit(key, page.cut(value))) return;
    ++count;
    bytes += key.size() + page.cut(value).size();
  }
}

// A scan whose pages at least double in size needs few round trips anyway. Reading ahead would fetch its rows twice.
bool needs_only_next_doubled_page(const Key& key) {
  if (!key.wanted_rows.empty() || key.wanted_pages.size() != 1) return false;
  const storage::RowPage& next = key.wanted_pages.begin()->second.whole;
  return std::ranges::any_of(key.pages, [&](const auto& known) {
    const RowAnswer::Page& last = known.second;
    if (last.end.complete || last.end.reached != next.start_after) return false;
    uint64_t bytes = 0;
    for (const auto& [row_key, value] : last.rows) bytes += row_key.size() + value.size();
    return next.rows_max >= 2 * last.rows.size() && next.bytes_max >= 2 * bytes;
  });
}

// All transactions wait for their ranges in this order, whichever keyspace they evaluate in. Otherwise they could
// deadlock.
void sort_by_stored_rows(std::vector<Key*>& keys) {
  std::vector<std::pair<std::string, Key*>> stored;
  stored.reserve(keys.size());
  for (Key* key : keys) stored.emplace_back(prefix_of_key(key->keyspace, key->name), key);
  std::ranges::stable_sort(stored, {}, &std::pair<std::string, Key*>::first);
  std::ranges::transform(stored, keys.begin(), &std::pair<std::string, Key*>::second);
}

}  // namespace

std::string routing_key_for_position(KeyspaceId keyspace, std::string_view position) {
  if (is_ordered(keyspace)) return sharding::key_of_bound(position).value_or("");
  return "\x01{" + std::string(tag_of_slot(slot_of_cursor(cursor_of_row(position)))) + "}";
}

TransactionReadCache::TransactionReadCache(KeyspaceId keyspace, uint32_t rows_max, const DatabaseZero* database)
    : keyspace_(keyspace),
      database_(database),
      rows_at_once_(std::min<uint64_t>(kRowsAtOnce, rows_max)),
      pages_at_once_(std::min<uint64_t>(kPagesAtOnce, rows_max)),
      page_rows_(std::min<uint64_t>(kPageRows, rows_max)),
      read_ahead_from_(std::min(kReadAheadFrom, kBytesOfLook * rows_max)) {}

storage::RowPage TransactionReadCache::clamp_page_limits(storage::RowPage page) const {
  page.rows_max = std::min(page.rows_max, page_rows_);
  page.bytes_max = std::min(page.bytes_max, kPageBytes);
  return page;
}

bool TransactionReadCache::should_read_ahead(const Key& key) const {
  return key.all_bytes < key.wanted_bytes && bytes_ < kReadAheadMax;
}

bool TransactionReadCache::has_missing_rows(const Key& key) const {
  if (!key.has_meta) return true;
  return !key.all.end.complete && (!key.wanted_rows.empty() || !key.wanted_pages.empty() || should_read_ahead(key));
}

// If two pages need the same request next, only the first is kept. The next evaluation asks for the other again.
void TransactionReadCache::mark_page_for_fetch(Key& key, WantedPage page) const {
  std::string piece = encode_row_page_request(clamp_page_limits(page.rest));
  key.wanted_pages.try_emplace(std::move(piece), std::move(page));
}

Key& TransactionReadCache::find_or_add_key(std::string_view name) {
  std::string prefix = prefix_of_key(keyspace_, name);
  if (const auto known = by_prefix_.find(prefix); known != by_prefix_.end()) return *known->second;
  return add_key(std::move(prefix), name, keyspace_of(name));
}

KeyspaceId TransactionReadCache::keyspace_of(std::string_view key) const {
  if (database_ == nullptr || (has_own_terms_ && key.starts_with(indexing::kTermKey))) return keyspace_;
  return database_->keyspace_of(key);
}

// Its rows get another id than those of the evaluation, so that no command takes it for the key of that name.
void TransactionReadCache::add_stand_in(KeyspaceId keyspace, std::string_view name) {
  if (database_ == nullptr) return void(find_or_add_key(name));
  std::string prefix = prefix_of_key(keyspace == keyspace_ ? KeyspaceId{kDatabaseOfDefault} : keyspace, name);
  if (!by_prefix_.contains(prefix)) add_key(std::move(prefix), name, keyspace);
}

Key& TransactionReadCache::add_key(std::string prefix, std::string_view name, KeyspaceId keyspace) {
  const auto at = keys_.try_emplace(std::move(prefix)).first;
  Key& key = at->second;
  key.name = name;
  key.prefix = at->first;
  key.keyspace = keyspace;
  by_prefix_.emplace(key.prefix, &key);
  name_bytes_ += name.size();
  mark_key_for_fetch(key);
  return key;
}

// Finds the key that a row belongs to. That is unambiguous, because no encoded key is a prefix of another.
Key* TransactionReadCache::find_key_of_row(std::string_view row_key) {
  // Most rows are meta rows, which have one byte behind the prefix.
  const auto known = row_key.empty() ? by_prefix_.end() : by_prefix_.find(row_key.substr(0, row_key.size() - 1));
  if (known != by_prefix_.end()) return known->second;
  auto at = keys_.upper_bound(row_key);
  return at != keys_.begin() && row_key.starts_with((--at)->first) ? &at->second : nullptr;
}

Key* TransactionReadCache::find_or_add_key_of_row(std::string_view row_key) {
  if (Key* key = find_key_of_row(row_key)) return key;
  std::string name;
  const std::string_view prefix = sharding::key_prefix_of(row_key);
  if (prefix.empty() || !sharding::user_key_of_meta_row(std::string(prefix) + kMeta, name)) return nullptr;
  return &find_or_add_key(name);
}

void TransactionReadCache::mark_key_for_fetch(Key& key) {
  if (!std::exchange(key.listed, true)) missed_.push_back(&key);
}

void TransactionReadCache::reset_read_and_expiry_tracking() {
  for (auto& [prefix, key] : keys_) {
    key.seen_bytes = 0;
    key.has_written_rows = false;
  }
  new_due_ms_.clear();
}

RowResult TransactionReadCache::get_or_mark_for_fetch(std::string_view row_key) {
  Key* key = find_or_add_key_of_row(row_key);
  // Index rows are requested together with the lock, because the meta row does not say whether they exist.
  if (key != nullptr && !key->has_meta && sharding::is_index_row(row_key)) key->wanted_rows.emplace(row_key);
  if (key == nullptr || !key->has_meta) return {};
  if (is_row_of_kind(*key, row_key, kMeta)) return to_row_result(key->meta);
  if (is_row_of_kind(*key, row_key, kMark)) return {key->has_more_rows ? RowState::kFound : RowState::kAbsent, {}};
  // The meta row says nothing about idempotency tokens.
  if (is_known_absent(*key, row_key) && !sharding::is_token_row(row_key)) return {};
  if (key->all.end.complete) {
    const auto row = first_row_at_or_after(key->all.rows, row_key);
    return row != key->all.rows.end() && row->first == row_key ? RowResult{RowState::kFound, row->second} : RowResult{};
  }
  key->seen_bytes += kBytesOfLook;
  if (const auto row = key->rows.find(row_key); row != key->rows.end()) return to_row_result(row->second);
  key->wanted_rows.emplace(row_key);
  mark_key_for_fetch(*key);
  return {RowState::kNeedsRows, {}};
}

RowState TransactionReadCache::visit_page_or_mark_for_fetch(const storage::RowPage& page, const RowVisit& visit,
                                                            RowView::PageEnd& end) {
  Key* key = find_or_add_key_of_row(page.prefix);
  if (key != nullptr && !key->has_meta && sharding::is_index_row(page.prefix)) mark_page_for_fetch(*key, {page, page});
  if (key == nullptr || !key->has_meta || is_known_absent(*key, page.prefix)) {
    end.complete = true;
    return RowState::kFound;
  }
  if (key->all.end.complete) {
    visit_to_end(page, visit, end, [&](auto see) {
      visit_cached_page_rows(key->all.rows, page, see);
      return true;
    });
    return RowState::kFound;
  }
  key->seen_bytes += kBytesOfLook;
  const auto known = key->pages.find(encode_row_page_request(page));
  if (known == key->pages.end()) {
    mark_page_for_fetch(*key, {page, page});
    mark_key_for_fetch(*key);
    return RowState::kNeedsRows;
  }
  end = known->second.end;
  for (const auto& [row_key, value] : known->second.rows) {
    key->seen_bytes += row_key.size() + value.size();
    if (!visit(row_key, value)) break;
  }
  return RowState::kFound;
}

std::vector<Key*> TransactionReadCache::take_keys_to_fetch(bool reads_ahead) {
  for (Key* key : missed_) {
    key->listed = false;
    const bool came_back = !key->rows.empty() || !key->pages.empty();
    if (reads_ahead && came_back && key->seen_bytes >= read_ahead_from_ && !needs_only_next_doubled_page(*key))
      key->wanted_bytes = key->all_bytes + 2 * std::exchange(key->seen_bytes, 0);
  }
  if (database_ != nullptr) {
    sort_by_stored_rows(missed_);
  } else if (missed_.size() == keys_.size()) {
    std::ranges::transform(keys_, missed_.begin(), [](auto& entry) { return &entry.second; });
  } else {
    std::ranges::sort(missed_, {}, &Key::prefix);
  }
  return std::exchange(missed_, {});
}

// Requests the first page of each key in advance. Chunked strings are too large to be read speculatively.
bool TransactionReadCache::mark_first_pages_for_fetch() {
  std::vector<Key*> unread;
  for (auto& [prefix, key] : keys_) {
    MetaRow meta;
    if (key.has_more_rows && key.wanted_bytes == 0 && key.meta && decode_meta_row(*key.meta, meta) &&
        meta.type() != ValueType::kString)
      unread.push_back(&key);
  }
  for (Key* key : unread) {
    key->wanted_bytes =
        std::clamp<uint64_t>(kAllFirstPagesBytes / unread.size(), 1, std::min(kFirstPageBytes, read_ahead_from_));
    if (should_read_ahead(*key)) mark_key_for_fetch(*key);
  }
  return !missed_.empty();
}

bool TransactionReadCache::has_newly_expired_key(uint64_t after_ms, uint64_t until_ms) {
  return std::ranges::any_of(std::exchange(new_due_ms_, {}),
                             [&](uint64_t due_ms) { return due_ms > after_ms && due_ms <= until_ms; });
}

void TransactionReadCache::add_missing_rows_to_request(std::span<Key* const> keys, RowRequest& request) const {
  request.rows.reserve(keys.size());
  for (const Key* key : keys) {
    if (!key->has_meta && request.rows.size() < rows_at_once_)
      key->prefix.copy(request.rows.emplace_back(key->prefix.size() + 1, kMeta).data(), key->prefix.size());
    if (key->all.end.complete) continue;
    for (auto row = key->wanted_rows.begin(); row != key->wanted_rows.end() && request.rows.size() < rows_at_once_;
         ++row)
      request.rows.push_back(*row);
    for (auto page = key->wanted_pages.begin();
         page != key->wanted_pages.end() && request.pages.size() < pages_at_once_; ++page)
      request.pages.push_back(clamp_page_limits(page->second.rest));
    if (!should_read_ahead(*key) || request.pages.size() >= pages_at_once_) continue;
    request.pages.push_back(clamp_page_limits({.prefix = std::string(key->prefix),
                                               .start_after = key->all.end.reached,
                                               .bytes_max = key->wanted_bytes - key->all_bytes}));
  }
}

bool TransactionReadCache::store_fetched_rows(const RowRequest& request, RowAnswer& answer) {
  bool found_key = false;
  for (size_t i = 0; i < std::min(request.rows.size(), answer.rows.size()); ++i) {
    const std::string& row_key = request.rows[i];
    std::optional<std::string>& row = answer.rows[i];
    Key& key = *find_key_of_row(row_key);
    bytes_ += row_key.size() + (row ? row->size() : 0);
    if (is_row_of_kind(key, row_key, kMeta)) {
      MetaRow meta;
      key.has_meta = true;
      key.has_more_rows = row && decode_meta_row(*row, meta) && meta.has_more_rows();
      if (meta.due_ms() != 0) new_due_ms_.push_back(meta.due_ms());
      found_key = found_key || row.has_value();
      key.meta = std::move(row);
    } else {
      key.wanted_rows.erase(row_key);
      key.rows[row_key] = std::move(row);
    }
  }
  for (size_t i = 0; i < std::min(request.pages.size(), answer.pages.size()); ++i)
    store_fetched_page(request.pages[i], std::move(answer.pages[i]));
  return found_key;
}

void TransactionReadCache::clear() {
  missed_.clear();
  by_prefix_ = {};
  keys_.clear();
  listing_.clear();
}

void TransactionReadCache::store_fetched_page(const storage::RowPage& asked, RowAnswer::Page page) {
  Key& key = *find_key_of_row(asked.prefix);
  uint64_t bytes = 0;
  for (const auto& [row_key, value] : page.rows) bytes += row_key.size() + value.size();
  bytes_ += bytes;
  key.fetched.bytes += bytes;
  key.fetched.count += page.rows.size();
  auto wanted = key.wanted_pages.extract(encode_row_page_request(asked));
  if (!wanted) {
    key.all_bytes += bytes;
    std::ranges::move(page.rows, std::back_inserter(key.all.rows));
    key.all.end = std::move(page.end);
    return;
  }
  auto& [whole, rest, rows] = wanted.mapped();
  // A leader also ends a page early at uncommitted deletions. A paging reader continues from there, but one that wants
  // all rows at once needs the rest to be fetched.
  const bool unbounded = whole.rows_max == kUnbounded && whole.bytes_max == kUnbounded;
  const bool cut_short = !page.end.complete && !rest.full(page.rows.size(), bytes) &&
                         (unbounded || 2 * page.rows.size() >= page_rows_ || 2 * bytes >= kPageBytes);
  const size_t count = page.rows.size();
  std::ranges::move(page.rows, std::back_inserter(rows));
  if (!cut_short) {
    key.pages.try_emplace(encode_row_page_request(whole), std::move(rows), std::move(page.end));
    return;
  }
  rest.start_after = std::move(page.end.reached);
  rest.start_included = false;
  rest.rows_max -= count;
  rest.bytes_max -= bytes;
  mark_page_for_fetch(key, std::move(wanted.mapped()));
}

}  // namespace cairn::server
