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
constexpr size_t kLeavesMax = 512;              // A lookup with more terms and intervals than this scans all documents.
constexpr uint64_t kPostingsWorthDocument = 8;  // Reading a document costs at least as much as this many postings.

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
  bool run(RowView& rows, const Lookup& lookup, const Proof* proof, std::optional<Candidates>& found) {
    ask_for_list(segment_.rows(Part::kStale), kKeysOfStep);
    // Without a proof every candidate is read, and a page ends after fewer documents than this.
    ask_for(lookup, proof != nullptr ? rows_max_ : kKeysOfStep);
    if (proof != nullptr) {
      ask_for_interval(doubt_term(0), doubt_term(rows.now_ms()) + '\0', proof->rows_max);
      if (proof->before_cutoff) ask_for_interval(proof->before_cutoff->from, proof->before_cutoff->to, proof->rows_max);
    }
    if (!rows.keys_of_one_moment(pages_, rows_)) return false;
    const bool may_have_large =
        !rows_[0].end.complete ||
        (!rows_[0].keys.empty() && rows_[0].keys.back() == pages_[0].prefix + std::string(kHasLargeMark));
    if (may_have_large) {
      ask_for_list(segment_.postings_prefix(index_, kLargeTerm), kKeysOfStep);
      rows_.clear();
      if (!rows.keys_of_one_moment(pages_, rows_)) return false;
    }
    const List stale = next_list();
    std::optional<List> list = combine(lookup);
    found.reset();
    if (!list) return true;
    const std::optional<List> doubtful = proof != nullptr ? next_interval() : std::nullopt;
    const bool has_cutoff = proof != nullptr && proof->before_cutoff;
    const std::optional<List> leading = has_cutoff ? next_interval() : std::nullopt;
    if (may_have_large) unite(*list, next_list());
    if (!CAIRN_PLANTED("query-ignores-stale-keys")) unite(*list, stale);
    found = Candidates{std::move(list->positions), std::move(list->next)};
    if (doubtful && has_cutoff == leading.has_value()) judge(*found, list->exact_to, stale, *doubtful, leading);
    return true;
  }
  uint64_t work() const { return work_; }

 private:
  struct List {
    std::vector<std::string> positions;
    std::string next;
    std::string exact_to;  // Each position below this one has the terms that were looked up. Later ones may lack some.

    bool has(const std::string& position) const { return std::ranges::binary_search(positions, position); }
  };

  void judge(Candidates& found, const std::string& exact_to, const List& stale, const List& doubtful,
             const std::optional<List>& leading) const {
    using enum Candidates::Verdict;
    const auto inexact = std::ranges::lower_bound(found.positions, exact_to);
    found.verdicts.reserve(found.positions.size());
    for (const std::string& position : std::span(found.positions.begin(), inexact)) {
      const bool is_hit = !stale.has(position) && !doubtful.has(position);
      found.verdicts.push_back(!is_hit ? kMayMatch : leading && !leading->has(position) ? kHitBehindCutoff : kHit);
    }
    // The list of one term has ended before that of another. If hits are dense, then reading on in both lists costs
    // less than reading the remaining candidates.
    if (inexact != found.positions.end() && found.verdicts.size() * kPostingsWorthDocument >= rows_max_) {
      found.positions.erase(inexact, found.positions.end());
      found.next = exact_to;
    }
  }

  void ask_for_list(const std::string& prefix, uint64_t rows_max) {
    pages_.push_back({.prefix = prefix,
                      .start_after = prefix + std::string(from_),
                      .start_included = true,
                      .rows_max = std::min(rows_max_, rows_max)});
  }

  void ask_for_interval(std::string_view from_term, std::string_view to_term, uint64_t rows_max) {
    pages_.push_back({.prefix = segment_.postings_prefix(index_),
                      .start_after = segment_.postings_lower_bound_key(index_, from_term),
                      .start_included = true,
                      .rows_max = rows_max,
                      .bound = segment_.postings_lower_bound_key(index_, to_term)});
  }

  void ask_for(const Lookup& lookup, uint64_t rows_of_term) {
    if (lookup.kind == Lookup::Kind::kTerm) ask_for_list(segment_.postings_prefix(index_, lookup.from), rows_of_term);
    if (lookup.kind == Lookup::Kind::kInterval) ask_for_interval(lookup.from, lookup.to, rows_max_);
    for (const Lookup& part : lookup.parts) ask_for(part, rows_of_term);
  }

  List empty_list() const { return {{}, std::string(to_), std::string(to_)}; }

  List next_list() {
    const storage::RowPage& page = pages_[taken_];
    auto& [rows, end] = rows_[taken_++];
    work_ += WorkBudget::kSeek + rows.size();
    List list = empty_list();
    list.positions = std::move(rows);
    for (std::string& row_key : list.positions) row_key.erase(0, page.prefix.size());
    if (!end.complete) list.exact_to = list.next = std::min(list.next, behind(end.reached.substr(page.prefix.size())));
    cut(list);
    return list;
  }

  // The postings of an interval are sorted by term and not by key, so a partial list cannot be used.
  std::optional<List> next_interval() {
    const storage::RowPage& page = pages_[taken_];
    const auto& [rows, end] = rows_[taken_++];
    work_ += WorkBudget::kSeek + 2 * rows.size();
    if (!end.complete) return std::nullopt;
    List all = empty_list();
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
  std::optional<List> combine(const Lookup& lookup) {
    if (lookup.kind == Lookup::Kind::kTerm) return next_list();
    if (lookup.kind == Lookup::Kind::kInterval) return next_interval();
    std::optional<List> result;
    if (lookup.kind == Lookup::Kind::kEither) result = empty_list();
    bool has_all_parts = true;
    for (const Lookup& part : lookup.parts) {
      std::optional<List> next = combine(part);
      has_all_parts = has_all_parts && next;
      if (lookup.kind == Lookup::Kind::kEither) {
        result&& next ? unite(*result, std::move(*next)) : result.reset();
      } else if (next) {
        result ? intersect(*result, *next) : void(result = std::move(next));
      }
    }
    if (result && !has_all_parts) result->exact_to.clear();
    return result;
  }

  static void cut(List& list) {
    list.positions.erase(std::ranges::lower_bound(list.positions, list.next), list.positions.end());
  }

  static void unite(List& list, List other) {
    list.exact_to = std::min(list.exact_to, other.exact_to);
    list.next = std::min(list.next, other.next);
    if (!other.positions.empty()) {
      std::vector<std::string> both;
      std::set_union(std::make_move_iterator(list.positions.begin()), std::make_move_iterator(list.positions.end()),
                     std::make_move_iterator(other.positions.begin()), std::make_move_iterator(other.positions.end()),
                     std::back_inserter(both));
      list.positions = std::move(both);
    }
    cut(list);
  }

  static void intersect(List& list, List& other) {
    if (other.next > list.next) std::swap(list, other);
    list.exact_to = std::min(list.exact_to, other.exact_to);
    std::erase_if(list.positions,
                  [&](const std::string& position) { return position < other.next && !other.has(position); });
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
bool find_candidates_in_postings(RowView& rows, const Segment& segment, const Wanted& wanted, const Proof* proof,
                                 std::string_view from, std::string_view to, std::optional<Candidates>& found) {
  const size_t leaves = count_leaves(*wanted.lookup);
  const uint64_t most = std::clamp<uint64_t>(kPostingsOfStep / leaves, 2, std::max<uint64_t>(rows.first_page_rows, 2));
  uint64_t work = 0;
  const auto attempt = [&](const Lookup& lookup, uint64_t rows_max) {
    PostingSearch search(segment, wanted.index->id, from, to, rows_max);
    const bool read = search.run(rows, lookup, proof, found);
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
  if (wanted.lookup->kind != Lookup::Kind::kAll) proof = nullptr;
  return attempt({Lookup::Kind::kTerm, std::string(kTakenTerm)}, std::min(kPostingsOfStep, rows.first_page_rows));
}
}  // namespace

std::optional<Candidates> find_candidates(EvalContext& ctx, const Wanted& wanted, std::string_view from,
                                          std::string_view to) {
  const Catalog* catalog = ctx.rows.catalog;
  if (wanted.index == nullptr || catalog == nullptr || catalog->find(wanted.index->id) == nullptr)
    return scan_candidates_without_index(ctx, wanted.type, from, to);
  const Segment segment(ctx.keyspace, *ctx.rows.range, slot_of_key_position(from));
  const std::string end = std::min(std::string(to), first_key_position_in_slot(segment.end_slot()));
  const RowResult row = ctx.rows.get(segment.rows(Part::kHead));
  if (row.state == RowState::kNeedsRows) return std::nullopt;
  const Head head = Head::decode(row.value);
  const Proof* proof = wanted.proof && head.knows_doubts_of(wanted.index->id) ? &*wanted.proof : nullptr;
  std::optional<Candidates> found;
  const bool built = head.built >= wanted.index->id || CAIRN_PLANTED("query-trusts-unbuilt");
  if (built && !find_candidates_in_postings(ctx.rows, segment, wanted, proof, from, end, found)) return std::nullopt;
  return found ? std::move(found) : scan_candidates_without_index(ctx, wanted.type, from, end);
}

}  // namespace cairn::server::indexing
