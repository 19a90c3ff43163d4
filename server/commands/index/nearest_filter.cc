#include "server/commands/index/nearest_filter.h"

#include <algorithm>
#include <utility>

#include "server/commands/index/catalog.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/index/vector_cache.h"
#include "server/commands/search/query/query_vector.h"
#include "sharding/range_descriptor.h"

namespace cairn::server::indexing {
namespace {
constexpr size_t kGuessedNeighboursMax = 64;  // One page would not read more.
}  // namespace

std::optional<NearestFilter> NearestFilter::create_if_applicable(EvalContext& ctx,
                                                                 const search::SearchRequest& question,
                                                                 const search::SearchPageBuilder& page,
                                                                 bool may_guess) {
  const RowView& rows = ctx.rows;
  const search::QueryVector* vector = question.neighbours().vector;
  VectorCache* cache = rows.leader != nullptr ? rows.leader->vectors() : nullptr;
  if (vector == nullptr || question.by_scan() || cache == nullptr || rows.catalog == nullptr) return std::nullopt;
  const search::Definition* index = rows.catalog->find(question.index().id);
  PackedVectors* vectors =
      index == nullptr ? nullptr : cache->find_or_create_field_vectors(*index, vector->field(), rows.range->first_slot);
  if (vectors == nullptr) return std::nullopt;
  return NearestFilter(ctx, question, page, *vectors, may_guess);
}

NearestFilter::NearestFilter(EvalContext& ctx, const search::SearchRequest& question,
                             const search::SearchPageBuilder& page, PackedVectors& vectors, bool may_guess)
    : ctx_(ctx),
      index_(question.index()),
      neighbours_(question.neighbours()),
      page_(page),
      vectors_(vectors),
      may_guess_(may_guess && neighbours_.count <= kGuessedNeighboursMax) {}

std::optional<Candidates> NearestFilter::find_nearest_candidates(const Wanted& wanted, std::string_view from,
                                                                 std::string_view to) {
  const bool wants_all = wanted.lookup->kind == search::Lookup::Kind::kAll;
  const std::string_view listed_to = vectors_.listed_to();
  if (wants_all && from < listed_to) {
    const double farthest = std::min(page_.farthest(), guess_);
    PackedVectors::Scan scan =
        vectors_.find_candidates_within_distance(from, std::min(to, listed_to), neighbours_.vector->bounds(), farthest,
                                                 std::exchange(may_guess_, false) ? neighbours_.count : 0);
    if (scan.farthest < farthest) guess_ = scan.farthest;
    return std::move(scan.candidates);
  }
  std::optional<Candidates> found = indexing::find_candidates(ctx_, wanted, from, to);
  if (!found) return found;
  std::erase_if(found->positions, [&](const std::string& position) {
    const std::string key = user_key_from_row_prefix(row_key_at_position(ctx_.keyspace, position));
    return !index_.has_prefix_matching(key);
  });
  if (wants_all && from == listed_to)
    vectors_.register_scanned_keys(*found, ctx_.rows.leader->vectors()->applied_batch());
  return found;
}

bool NearestFilter::is_too_far_for_result(std::string_view position) const {
  const double least = vectors_.distance_lower_bound(position, neighbours_.vector->bounds());
  return least == std::numeric_limits<double>::infinity() || least > std::min(page_.farthest(), guess_);
}

bool NearestFilter::should_cache_vector(std::string_view position) const {
  return vectors_.should_cache_vector(position, ctx_.rows.leader->vectors()->applied_batch());
}

bool NearestFilter::cache_document_vector(StoredDocument& document) {
  search::FieldValues values;
  if (document.belongs_to(index_)) values.read(document, index_.fields[neighbours_.vector->field()]);
  if (document.state() == StoredDocument::State::kRead && !ctx_.rows.work.exceeded())
    vectors_.store_or_erase_vector(strip_keyspace_prefix(document.key_prefix()), values.items());
  return document.state() != StoredDocument::State::kNeedsRows;
}

void NearestFilter::copy_indexed_flag_from_cache(std::string_view position, StoredDocument& document) const {
  if (vectors_.is_known_as_indexed(position, ctx_.rows.leader->vectors()->applied_batch())) document.note_as_indexed();
}

void NearestFilter::cache_indexed_flag(std::string_view position, const StoredDocument& document) {
  if (document.is_known_as_indexed() && document.state() == StoredDocument::State::kRead && !ctx_.rows.work.exceeded())
    vectors_.mark_known_as_indexed(position, ctx_.rows.leader->vectors()->applied_batch());
}

}  // namespace cairn::server::indexing
