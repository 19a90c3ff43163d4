// Lets one page of a KNN query skip documents that are too far away, and caches the vectors of those that it reads.
#pragma once

#include <limits>

#include "server/commands/index/packed_vectors.h"
#include "server/commands/index/stored_document.h"
#include "server/commands/search/query/search_request.h"

namespace cairn::server::indexing {

// A page that reads in the order of positions would meet ever nearer documents, and read them all. So the first page
// of a range may *guess* from the packed vectors how far its last hit lies. A filter or an expiry can prove the guess
// wrong, and the page must then be made again without one.
class NearestFilter {
 public:
  // None: the query has no KNN, or this evaluation has no packed vectors. The arguments outlive the filter.
  static std::optional<NearestFilter> create_if_applicable(EvalContext& ctx, const search::SearchRequest& question,
                                                           const search::SearchPageBuilder& page, bool may_guess);

  // Works as the free function of that name.
  std::optional<Candidates> find_nearest_candidates(const Wanted& wanted, std::string_view from, std::string_view to);
  bool is_too_far_for_result(std::string_view position) const;
  // Whether the document should be given to cache_document_vector().
  bool should_cache_vector(std::string_view position) const;
  // Returns false if rows must be fetched first. Requires: should_cache_vector(), and this evaluation has not written
  // the document.
  bool cache_document_vector(StoredDocument& document);
  // cache_indexed_flag() notes that a document is known to be indexed, and copy_indexed_flag_from_cache() passes that
  // on to a later query.
  void copy_indexed_flag_from_cache(std::string_view position, StoredDocument& document) const;
  void cache_indexed_flag(std::string_view position, const StoredDocument& document);
  bool has_guessed_wrongly() const { return page_.farthest() > guess_; }

 private:
  NearestFilter(EvalContext& ctx, const search::SearchRequest& question, const search::SearchPageBuilder& page,
                PackedVectors& vectors, bool may_guess);

  EvalContext& ctx_;
  const search::Definition& index_;
  const search::Neighbours neighbours_;
  const search::SearchPageBuilder& page_;
  PackedVectors& vectors_;
  bool may_guess_;
  double guess_ = std::numeric_limits<double>::infinity();
};

}  // namespace cairn::server::indexing
