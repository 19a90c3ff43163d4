#include "server/commands/index/query_pages.h"

#include <algorithm>
#include <map>

#include "base/fields.h"
#include "server/commands/index/candidates.h"
#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/index/nearest_filter.h"
#include "server/commands/index/stored_document.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/search/query/search_request.h"
#include "server/commands/transaction.h"
#include "server/resp/number.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "storage/rows/row_page.h"

namespace cairn::server::indexing {
namespace {
constexpr uint64_t kQueryPageWork = 8192;  // A page ends after this many units of a WorkBudget.
constexpr uint64_t kWorkOfLastDocument = 4096, kWorkOfPackedLookup = 4;
constexpr size_t kQueryPageBytes = 1U << 20;
// A proof of hits costs a seek, so it is asked for only if the last batch had this many candidates.
constexpr size_t kCandidatesWorthProof = 2;
constexpr uint64_t kProofRowsMin = 16, kProofRowsMax = 1024;
constexpr size_t kPostponedHitsMax = 128;  // With a higher LIMIT, the hits would seldom fit into a page.
constexpr size_t kQuestionsKept = 8;
constexpr std::string_view kUnreadableQuestion = "ERR internal error: a range could not read the query";

// Parses a search request, or returns null if it is malformed. Each thread caches the last few, because the request is
// sent again with every page.
std::shared_ptr<const search::SearchRequest> decode_search_request_cached(std::string_view encoded) {
  thread_local std::vector<std::pair<std::string, std::shared_ptr<const search::SearchRequest>>>
      kept;  // The most recent one is last.
  const auto known = std::ranges::find(kept, encoded, [](const auto& one) { return std::string_view(one.first); });
  if (known != kept.end()) {
    std::rotate(known, known + 1, kept.end());
    return kept.back().second;
  }
  std::vector<std::string_view> words;
  const auto index =
      read_words(encoded, words) && words.size() > 2 ? search::Definition::decode(words[0]) : std::nullopt;
  if (!index) return nullptr;
  auto question = search::SearchRequest::parse(*index, Argv(words).subspan(1));
  if (!question) return nullptr;
  if (kept.size() == kQuestionsKept) kept.erase(kept.begin());
  return kept.emplace_back(encoded, std::move(*question)).second;
}

// Builds one page of a query. It continues past documents that are not in memory, so that one fetch loads them all.
class PageWalk {
 public:
  PageWalk(EvalContext& ctx, const search::SearchRequest& question, std::string_view hint, bool deletes,
           search::PageContent content = search::PageContent::kRows)
      : ctx_(ctx), question_(question), maker_(question.page_maker(hint, content)), deletes_(deletes) {}

  // Returns false if a guess was wrong: the distance bound of NearestFilter, or that the best hits can be read last.
  // The page must then be built again.
  bool walk(std::string_view from, std::string_view to, bool may_guess) {
    const bool is_first = from == first_key_position_in_slot(ctx_.rows.range->first_slot);
    if (auto filter = NearestFilter::create_if_applicable(ctx_, question_, *maker_, may_guess && is_first))
      nearest_.emplace(*filter);
    postpones_ = may_guess && counting_.order == Order::kByKey && counting_.rows <= kPostponedHitsMax;
    walk_candidates(from, to);
    if (!read_best_hits() && complete_ && !ctx_.rows.work.exceeded()) return false;
    return !complete_ || ctx_.rows.work.exceeded() || !nearest_ || !nearest_->has_guessed_wrongly();
  }

  void start_over(std::string_view hint, search::PageContent content) {
    nearest_.reset();
    maker_ = question_.page_maker(hint, content);
    page_ = {};
    work_ = 0;
    best_hits_.clear();
  }

  void read_keys(Argv keys) {
    for (const std::string_view key : keys) {
      if (full() || !ctx_.rows.range->contains_slot(sharding::key_slot(key))) return;
      read(prefix_of_key(ctx_.keyspace, key));
      ++page_.keys;
    }
  }

  EvalStatus finish() {
    if (!complete_ || ctx_.rows.work.exceeded()) return EvalStatus::kNeedsRows;
    Result<std::string> result = error_.empty() ? maker_->finish() : Error{ErrorCode::kCorruption, error_};
    if (!result) return fail(ctx_, result.error().message);
    page_.range = ctx_.rows.range->id.value;
    page_.result = std::move(*result);
    return answer(ctx_, page_.encode());
  }

 private:
  // What became of a candidate.
  enum class Reading : uint8_t { kDone, kPutOff };
  using Order = search::HitCounting::Order;
  using Verdict = Candidates::Verdict;

  void walk_candidates(std::string_view from, std::string_view to) {
    Wanted wanted{indexed_key_type(question_.index()), question_.by_scan() ? nullptr : &question_.index(),
                  &question_.lookup()};
    size_t expected = kProofRowsMax / 4;
    for (page_.next = from; page_.next < to && !full();) {
      wanted.proof = proof_for(expected);
      std::optional<Candidates> found = nearest_ ? nearest_->find_nearest_candidates(wanted, page_.next, to)
                                                 : find_candidates(ctx_, wanted, page_.next, to);
      if (!found) {
        complete_ = complete_ && page_.next != from;  // else the next page begins here
        return;
      }
      page_.by_scan = page_.by_scan || found->by_scan;
      expected = found->positions.size();
      for (size_t at = 0; at < found->positions.size(); ++at) {
        const std::string& position = found->positions[at];
        if (!nearest_) {
          take(position, at < found->verdicts.size() ? found->verdicts[at] : Verdict::kMayMatch);
        } else if (read_if_near(position, complete_ && position > from) == Reading::kPutOff) {
          page_.next = position;
          return;
        }
        if (!full()) continue;
        found->next = behind(position);
        break;
      }
      work_ += found->work;
      page_.next = std::move(found->next);
    }
  }

  // The lists of a proof must not cost more than reading the `expected` number of candidates.
  std::optional<Proof> proof_for(size_t expected) const {
    if (counting_.order == Order::kUnknown || expected < kCandidatesWorthProof) return std::nullopt;
    Proof proof{std::clamp<uint64_t>(2 * expected, kProofRowsMin, kProofRowsMax)};
    if (counting_.order == Order::kByKey) return proof;
    proof.before_cutoff = maker_->terms_within_limit();
    return proof.before_cutoff ? std::optional(std::move(proof)) : std::nullopt;
  }

  void take(const std::string& position, Verdict verdict) {
    if (verdict == Verdict::kHit && counting_.order == Order::kByKey) {
      const std::string_view key = user_key_at_position(position, key_buffer_);
      if (!maker_->is_key_within_limit(key)) return maker_->count_hits_beyond_limit(1);
      if (postpones_) return keep_if_among_best(key, position);
    }
    verdict == Verdict::kHitBehindCutoff ? maker_->count_hits_beyond_limit(1)
                                         : read(row_key_at_position(ctx_.keyspace, position));
  }

  // Candidates come in the order of their slots, so most hits that are the best so far would be read in vain.
  void keep_if_among_best(std::string_view key, const std::string& position) {
    if (best_hits_.size() == counting_.rows) {
      maker_->count_hits_beyond_limit(1);
      if (key > best_hits_.rbegin()->first) return;
      best_hits_.erase(std::prev(best_hits_.end()));
    }
    best_hits_.emplace(key, position);
  }

  // Returns false if the hits are too much for one page, or if one has changed since its postings came from the disk.
  // The hits that it has displaced are only counted, so the page could not fill its place.
  bool read_best_hits() {
    const uint64_t wanted_hits = maker_->hits() + best_hits_.size();
    work_ = 0;
    for (const auto& [key, position] : best_hits_) {
      if (full()) return false;
      read(row_key_at_position(ctx_.keyspace, position));
    }
    return maker_->hits() == wanted_hits;
  }

  // Background threads cannot use packed vectors, so a page that uses them ends before it would leave the event loop.
  bool full() const {
    return work_ >= kQueryPageWork || maker_->bytes() >= kQueryPageBytes ||
           (nearest_ && page_.documents > 0 && !WorkBudget(ctx_.rows.work).expect(kWorkOfLastDocument));
  }

  // Reading one row from memory is atomic. The page must hold the key against writes to read several rows, to read from
  // disk, or to delete expired data.
  bool hold(const StoredDocument& document) {
    work_ += 3 * WorkBudget::kRow;
    ++page_.documents;
    const bool held = (!deletes_ && document.is_one_live_row()) || ctx_.rows.use_key(document.key());
    complete_ = complete_ && held;
    return held;
  }

  void read(std::string key_prefix) {
    const std::string key = user_key_from_row_prefix(key_prefix);
    ++work_;
    if (!question_.index().has_prefix_matching(key)) return;
    StoredDocument document(ctx_.rows, std::move(key_prefix));
    if (hold(document)) process_document(document);
  }

  // Each try of a page gets further than the last, because that has packed vectors. So the page ends before a vector
  // that is on disk, if it may. Otherwise it would wait for the disk again and again.
  Reading read_if_near(const std::string& position, bool may_put_off) {
    work_ += kWorkOfPackedLookup;
    if (nearest_->is_too_far_for_result(position)) return Reading::kDone;
    StoredDocument document(ctx_.rows, row_key_at_position(ctx_.keyspace, position));
    if (!hold(document)) return Reading::kDone;
    // The deletion of expired data may be rolled back, so no vector is cached after one.
    if (nearest_->should_cache_vector(position) && ctx_.rows.written().count == rows_written_before_) {
      if (!nearest_->cache_document_vector(document) && may_put_off) return Reading::kPutOff;
      if (nearest_->is_too_far_for_result(position)) return Reading::kDone;
    }
    nearest_->copy_indexed_flag_from_cache(position, document);
    process_document(document);
    if (ctx_.rows.written().count == rows_written_before_) nearest_->cache_indexed_flag(position, document);
    return Reading::kDone;
  }

  void process_document(StoredDocument& document) {
    document.delete_expired_key_or_fields();
    if (document.is(indexed_key_type(question_.index())))
      deletes_ ? erase(document) : void(work_ += maker_->offer(document));
    complete_ = complete_ && document.state() != StoredDocument::State::kNeedsRows;
    if (document.state() == StoredDocument::State::kCorrupt) error_ = document.error();
  }

  void erase(StoredDocument& document) {
    work_ += 8 * WorkBudget::kRow;
    const search::Definition& index = question_.index();
    if (!document.passes_filter(index).value_or(false) || !document.compute_index_terms(index).failure.empty()) return;
    KeyAccess key(ctx_, document.key());
    key.load() == KeyState::kNeedsRows ? void(complete_ = false) : key.erase();
  }

  EvalContext& ctx_;
  const search::SearchRequest& question_;
  std::unique_ptr<search::SearchPageBuilder> maker_;
  const bool deletes_;
  const search::HitCounting counting_ = deletes_ ? search::HitCounting() : question_.counting();
  bool postpones_ = false;
  std::map<std::string, std::string> best_hits_;  // The position of each key that is read at the end of the page.
  std::string key_buffer_;
  const size_t rows_written_before_ = ctx_.rows.written().count;
  std::optional<NearestFilter> nearest_;
  QueryPage page_;
  uint64_t work_ = 0;
  bool complete_ = true;
  std::string error_;
};

template <bool kDeletes, search::PageContent kContent = search::PageContent::kRows>
EvalStatus evaluate_query_page(EvalContext& ctx, Argv argv) {
  const auto question = argv.size() == 5 ? decode_search_request_cached(argv[1]) : nullptr;
  if (question == nullptr) return fail(ctx, kUnreadableQuestion);
  if (!ctx.rows.range->contains_slot(slot_of_key_position(argv[3]))) return fail(ctx, kRangeReshaped);
  const std::string to = std::min(std::string(argv[4]), first_key_position_in_slot(ctx.rows.range->last_slot + 1));
  PageWalk walk(ctx, *question, argv[2], kDeletes, kContent);
  if (!walk.walk(argv[3], to, true)) {
    walk.start_over(argv[2], kContent);
    (void)walk.walk(argv[3], to, false);
  }
  return walk.finish();
}

EvalStatus evaluate_query_keys(EvalContext& ctx, Argv argv) {
  const auto question = argv.size() > 3 ? decode_search_request_cached(argv[1]) : nullptr;
  if (question == nullptr) return fail(ctx, kUnreadableQuestion);
  if (!ctx.rows.range->contains_slot(sharding::key_slot(argv[3]))) return fail(ctx, kRangeReshaped);
  PageWalk walk(ctx, *question, argv[2], false);
  walk.read_keys(argv.subspan(3));
  return walk.finish();
}

EvalStatus evaluate_term_owners(EvalContext& ctx, Argv argv) {
  int64_t id = 0;
  if (argv.size() != 3 || !parse_integer(argv[2], id)) return fail(ctx, kUnreadableQuestion);
  const storage::RowPage page{.prefix = make_index_row_prefix(prefix_of_key(ctx.keyspace, argv[1]), Part::kOwner),
                              .start_after = {},
                              .rows_max = kTermOwnersMax + 1};
  std::vector<std::string> owners;
  const auto take = [&](std::string_view row_key, std::string_view /*value*/) {
    owners.emplace_back(row_key.substr(page.prefix.size()));
    return true;
  };
  RowView::PageEnd end;
  if (ctx.rows.page(page, take, end) != RowState::kFound) return EvalStatus::kNeedsRows;
  if (!end.complete || ctx.rows.catalog == nullptr || ctx.rows.catalog->find(static_cast<uint32_t>(id)) == nullptr)
    return answer(ctx, std::nullopt);
  ctx.reply.array(owners.size());
  for (const std::string& owner : owners) ctx.reply.bulk(owner);
  return EvalStatus::kDone;
}

constexpr CommandSpec with_keys(CommandSpec spec, int first, int last) {
  spec.first_key = first;
  spec.last_key = last;
  spec.step = 1;
  return spec;
}
}  // namespace

std::string encode_search_request(const search::Definition& index, Argv argv) {
  std::string out;
  put_bytes(out, index.encode());
  append_words(out, argv);
  return out;
}

void fields(auto& io, QueryPage& page) {
  io(page.next, page.keys, page.range, page.documents, as_fixed(page.by_scan));
  io.rest(page.result);
}
std::string QueryPage::encode() const { return to_bytes(*this); }
std::optional<QueryPage> QueryPage::decode(std::string_view bytes) { return from_bytes<QueryPage>(bytes); }

const CommandSpec kQueryPageCommand =
    internal_command("\x01QUERYPAGE", 5, kReadOnly | kWorksLong, &evaluate_query_page<false>);
const CommandSpec kQueryRanksCommand = internal_command("\x01QUERYRANKS", 5, kReadOnly | kWorksLong,
                                                        &evaluate_query_page<false, search::PageContent::kRanks>);
const CommandSpec kQueryKeysCommand =
    with_keys(internal_command("\x01QUERYKEYS", -4, kReadOnly | kWorksLong, &evaluate_query_keys), 3, -1);
const CommandSpec kDeletePageCommand = internal_command("\x01QUERYDEL", 5, kWrite, &evaluate_query_page<true>);
const CommandSpec kTermOwnersCommand =
    with_keys(internal_command("\x01OWNERS", 3, kReadOnly, &evaluate_term_owners), 1, 1);

}  // namespace cairn::server::indexing
