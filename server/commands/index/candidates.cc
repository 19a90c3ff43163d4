#include "server/commands/index/candidates.h"

#include <algorithm>

#include "base/plant.h"
#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "sharding/key_encoding.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
using search::Lookup;

constexpr uint64_t kKeysOfStep = 256, kBytesOfScanStep = 256U << 10;
constexpr uint64_t kMetaBytesOfScan = 64;  // type, expiry and numbers
// This many postings of each term and interval are read first, to find a selective one.
constexpr uint64_t kProbedRows = 32;
constexpr uint64_t kPostingsOfStep = 2048;
constexpr size_t kLeavesMax = 512;  // A lookup with more terms and intervals than this scans all documents.

size_t count_leaves(const Lookup& lookup) {
  size_t count = lookup.parts.empty() ? 1 : 0;
  for (const Lookup& part : lookup.parts) count += count_leaves(part);
  return count;
}

// One try to find candidates in a segment. All its postings are read at one moment, so a document that changes from one
// wanted term to another is not missed.
class PostingSearch {
 public:
  PostingSearch(const Segment& segment, uint32_t index, std::string_view from, std::string_view to, uint64_t rows)
      : segment_(segment), index_(index), from_(from), to_(to), rows_max_(rows) {}

  // Returns false if rows must be fetched first.
  bool run(RowView& rows, const Lookup& lookup, std::optional<Candidates>& found) {
    ask_for_list(segment_.rows(Part::kStale));
    ask_for(lookup);
    if (!rows.keys_of_one_moment(pages_, rows_)) return false;
    const bool may_have_large =
        !rows_[0].end.complete ||
        (!rows_[0].keys.empty() && rows_[0].keys.back() == pages_[0].prefix + std::string(kHasLargeMark));
    if (may_have_large) {
      ask_for_list(segment_.postings_prefix(index_, kLargeTerm));
      rows_.clear();
      if (!rows.keys_of_one_moment(pages_, rows_)) return false;
    }
    Candidates stale = next_list();
    found = combine(lookup);
    if (may_have_large) {
      Candidates large = next_list();
      if (found) unite(*found, large);
    }
    if (found && !CAIRN_PLANTED("query-ignores-stale-keys")) unite(*found, stale);
    return true;
  }
  uint64_t work() const { return work_; }

 private:
  void ask_for_list(const std::string& prefix) {
    pages_.push_back({.prefix = prefix,
                      .start_after = prefix + std::string(from_),
                      .start_included = true,
                      .rows_max = std::min(rows_max_, kKeysOfStep)});
  }

  void ask_for(const Lookup& lookup) {
    if (lookup.kind == Lookup::Kind::kTerm) ask_for_list(segment_.postings_prefix(index_, lookup.from));
    if (lookup.kind == Lookup::Kind::kInterval) {
      pages_.push_back({.prefix = segment_.postings_prefix(index_),
                        .start_after = segment_.postings_lower_bound_key(index_, lookup.from),
                        .start_included = true,
                        .rows_max = rows_max_,
                        .bound = segment_.postings_lower_bound_key(index_, lookup.to)});
    }
    for (const Lookup& part : lookup.parts) ask_for(part);
  }

  Candidates next_list() {
    const storage::RowPage& page = pages_[taken_];
    const auto& [rows, end] = rows_[taken_++];
    work_ += WorkBudget::kSeek + rows.size();
    Candidates list{{}, std::string(to_)};
    for (const std::string& row_key : rows) list.positions.push_back(row_key.substr(page.prefix.size()));
    if (!end.complete) list.next = std::min(list.next, behind(end.reached.substr(page.prefix.size())));
    cut(list);
    return list;
  }

  // The postings of an interval are sorted by term and not by key, so a partial list cannot be used.
  std::optional<Candidates> next_interval() {
    const storage::RowPage& page = pages_[taken_];
    const auto& [rows, end] = rows_[taken_++];
    work_ += WorkBudget::kSeek + 2 * rows.size();
    if (!end.complete) return std::nullopt;
    Candidates all{{}, std::string(to_)};
    for (const std::string_view row_key : rows) {
      const std::string_view position = key_position_from_posting(row_key.substr(page.prefix.size()));
      if (position >= from_) all.positions.emplace_back(position);
    }
    std::ranges::sort(all.positions);
    all.positions.erase(std::ranges::unique(all.positions).begin(), all.positions.end());
    cut(all);
    return all;
  }

  // Returns nothing if the lookup does not restrict the candidates.
  std::optional<Candidates> combine(const Lookup& lookup) {
    if (lookup.kind == Lookup::Kind::kTerm) return next_list();
    if (lookup.kind == Lookup::Kind::kInterval) return next_interval();
    std::optional<Candidates> result;
    if (lookup.kind == Lookup::Kind::kEither) result = Candidates{{}, std::string(to_)};
    for (const Lookup& part : lookup.parts) {
      std::optional<Candidates> next = combine(part);
      if (lookup.kind == Lookup::Kind::kEither) {
        result&& next ? unite(*result, *next) : result.reset();
      } else if (next) {
        result ? intersect(*result, *next) : void(result = std::move(next));
      }
    }
    return result;
  }

  static void cut(Candidates& list) {
    list.positions.erase(std::ranges::lower_bound(list.positions, list.next), list.positions.end());
  }

  static void unite(Candidates& list, Candidates& other) {
    list.next = std::min(list.next, other.next);
    if (!other.positions.empty()) {
      std::vector<std::string> both;
      std::set_union(std::make_move_iterator(list.positions.begin()), std::make_move_iterator(list.positions.end()),
                     other.positions.begin(), other.positions.end(), std::back_inserter(both));
      list.positions = std::move(both);
    }
    cut(list);
  }

  static void intersect(Candidates& list, Candidates& other) {
    if (other.next > list.next) std::swap(list, other);
    std::erase_if(list.positions, [&](const std::string& position) {
      return position < other.next && !std::ranges::binary_search(other.positions, position);
    });
  }

  const Segment& segment_;
  const uint32_t index_;
  const std::string_view from_, to_;
  const uint64_t rows_max_;
  std::vector<storage::RowPage> pages_;
  std::vector<RowView::PageKeys> rows_;  // The row keys of each requested page.
  size_t taken_ = 0;
  uint64_t work_ = 0;
};

std::optional<Candidates> scan_candidates_without_index(EvalContext& ctx, ValueType type, std::string_view from,
                                                        std::string_view to) {
  const storage::RowPage page{.prefix = row_key_at_position(ctx.keyspace, ""),
                              .start_after = row_key_at_position(ctx.keyspace, from),
                              .start_included = true,
                              .rows_max = std::min(kKeysOfStep, ctx.rows.first_page_rows),
                              .bytes_max = kBytesOfScanStep,
                              .value_bytes_max = kMetaBytesOfScan,
                              .skip = &sharding::meta_row_behind,
                              .bound = to.empty() ? "" : row_key_at_position(ctx.keyspace, to),
                              .written_from_ms = storage::kNoBlocks};
  Candidates found{{}, std::string(to), WorkBudget::kSeek, true};
  const auto take = [&](std::string_view row_key, std::string_view value) {
    found.work += 2 * WorkBudget::of_scanned(row_key.size());
    if (MetaRow meta; decode_meta_row(value, meta) && meta.type() == type && sharding::is_meta_row(row_key))
      found.positions.emplace_back(strip_keyspace_prefix(sharding::key_prefix_of(row_key)));
    return true;
  };
  RowView::PageEnd end;
  if (ctx.rows.page(page, take, end) != RowState::kFound) return std::nullopt;
  const std::string reached = behind(strip_keyspace_prefix(sharding::key_prefix_of(end.reached)));
  if (!end.complete && (to.empty() || reached < to)) found.next = reached;
  return found;
}

// Returns false if rows must be fetched first. It starts with a few postings of each term, because one selective term
// makes reading the others unnecessary.
bool find_candidates_in_postings(RowView& rows, const Segment& segment, const Wanted& wanted, std::string_view from,
                                 std::string_view to, std::optional<Candidates>& found) {
  const size_t leaves = count_leaves(*wanted.lookup);
  const uint64_t most = std::clamp<uint64_t>(kPostingsOfStep / leaves, 2, std::max<uint64_t>(rows.first_page_rows, 2));
  uint64_t work = 0;
  const auto attempt = [&](const Lookup& lookup, uint64_t rows_max) {
    PostingSearch search(segment, wanted.index->id, from, to, rows_max);
    const bool read = search.run(rows, lookup, found);
    work += search.work();
    if (found) found->work = work;
    return read;
  };
  if (wanted.lookup->kind != Lookup::Kind::kAll && leaves <= kLeavesMax) {
    const bool probes = wanted.lookup->kind == Lookup::Kind::kEach && most > kProbedRows;
    if (probes && !attempt(*wanted.lookup, kProbedRows)) return false;
    if (!(found && found->next == to) && !attempt(*wanted.lookup, most)) return false;
  }
  if (found || wanted.index->of_labels()) return true;
  return attempt({Lookup::Kind::kTerm, std::string(kTakenTerm)}, std::min(kKeysOfStep, rows.first_page_rows));
}
}  // namespace

std::optional<Candidates> find_candidates(EvalContext& ctx, const Wanted& wanted, std::string_view from,
                                          std::string_view to) {
  const Catalog* catalog = ctx.rows.catalog;
  if (wanted.index == nullptr || catalog == nullptr || catalog->find(wanted.index->id) == nullptr)
    return scan_candidates_without_index(ctx, wanted.type, from, to);
  const Segment segment(ctx.keyspace, *ctx.rows.range, slot_of_key_position(from));
  const std::string end = std::min(std::string(to), first_key_position_in_slot(segment.end_slot()));
  const RowResult head = ctx.rows.get(segment.rows(Part::kHead));
  if (head.state == RowState::kNeedsRows) return std::nullopt;
  std::optional<Candidates> found;
  const bool built = Head::decode(head.value).built >= wanted.index->id || CAIRN_PLANTED("query-trusts-unbuilt");
  if (built && !find_candidates_in_postings(ctx.rows, segment, wanted, from, end, found)) return std::nullopt;
  return found ? std::move(found) : scan_candidates_without_index(ctx, wanted.type, from, end);
}

}  // namespace cairn::server::indexing
