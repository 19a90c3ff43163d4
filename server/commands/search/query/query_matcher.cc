#include "server/commands/search/query/query_matcher.h"

#include <algorithm>
#include <cstring>
#include <unordered_set>

#include "server/commands/search/document_filter.h"
#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {
constexpr std::string_view kFieldTooLarge =
    "ERR the query needs a field that has more than 16777216 bytes in one document, or whose path exceeds a limit "
    "there";
constexpr std::string_view kFilterUndecided = "ERR the FILTER of the index takes too much work for one document";

bool is_in_range_or_radius(const Clause& clause, std::string_view value) {
  if (clause.kind == Clause::Kind::kNumbers) {
    const auto number = parse_search_number(value);
    return number && (clause.low_open ? *number > clause.low : *number >= clause.low) &&
           (clause.high_open ? *number < clause.high : *number <= clause.high);
  }
  const auto point = parse_geo_point_text(value);
  return point && clause.center.meters_to(*point) <= clause.high;
}

}  // namespace

bool QueryMatcher::matches_document(Document& document, Work& work) {
  document_ = &document;
  work_ = &work;
  is_read_ = 0;
  return matches_clause(query_) || !work.ok();
}

bool QueryMatcher::is_current_document_indexed() {
  if (document_->is_known_as_indexed()) return true;
  uint64_t units = 0;
  const std::optional<bool> passes = index_.filter == nullptr ? true : index_.filter->passes(*document_, units);
  if (!passes) work_->failure = kFilterUndecided;
  bool indexed = passes.value_or(true);
  for (size_t field = 0; indexed && field < values_.size(); ++field)
    if (!index_.fields[field].no_index) read_field_once(field);
  indexed = indexed && can_be_indexed(index_, values_, units);
  work_->add_free(units);
  if (indexed && passes) document_->note_as_indexed();
  return indexed;
}

const FieldValues& QueryMatcher::read_field_once(size_t field) {
  FieldValues& values = values_[field];
  if ((is_read_ >> field & 1) == 0) {
    is_read_ |= uint64_t{1} << field;
    values.read(*document_, index_.fields[field], kMatchedBytesMax);
    split_[field].asked = 0;
    const size_t bytes = std::min(values.bytes(), kMatchedBytesMax);
    work_->add_free(1, index_.on_json ? bytes : 0);
    work_->limit +=
        bytes / kIndexedBytesMax * kDocumentWorkMax;  // A large value allows as many clauses as a small one.
  }
  return values;
}

const FieldValues& QueryMatcher::cached_field_values(size_t field) {
  const FieldValues& values = read_field_once(field);
  if (values.is_cut() && work_->ok()) work_->failure = kFieldTooLarge;
  return values;
}

bool QueryMatcher::matches_clause(const Clause& clause) {
  using enum Clause::Kind;
  if (clause.kind == kNot) return !matches_clause(clause.parts[0]);
  if (clause.kind == kEach || clause.kind == kEither) {
    // A part whose field is too large to read does not matter if another part decides.
    bool is_undecided = false;
    for (const Clause& part : clause.parts) {
      const bool decides = matches_clause(part) != (clause.kind == kEach);
      if (work_->failure == kFieldTooLarge) {
        is_undecided = true;
        work_->failure = {};
      } else if (decides) {
        return clause.kind == kEither;
      }
    }
    if (is_undecided && work_->ok()) work_->failure = kFieldTooLarge;
    return clause.kind == kEach;
  }
  const FieldValues& found = cached_field_values(clause.field);
  if (found.items().empty() || clause.kind == kMissing) return found.items().empty() && clause.kind == kMissing;
  if (!work_->add(1)) return false;
  if (clause.kind < kNumbers) return has_matching_word_or_tag(clause);
  if (clause.kind == kVectorRange) {
    const std::optional<double> distance = clause.vector->distance_to(found, *work_);
    return distance && *distance <= clause.high;
  }
  work_->add(found.items().size(), found.bytes());
  return std::ranges::any_of(found.items(),
                             [&](std::string_view value) { return is_in_range_or_radius(clause, value); });
}

void QueryMatcher::split_into_words_or_tags(size_t field) {
  const std::span<const std::string_view> items = values_[field].items();
  Split& split = split_[field];
  split.pieces.clear();
  split.sorted.clear();
  split.buffers.resize(items.size());
  for (size_t item = 0; item < items.size(); ++item) {
    if (item > 0) split.pieces.emplace_back();
    Pieces all(index_, index_.fields[field], items[item], split.buffers[item]);
    for (std::string_view piece; all.next(piece);) split.pieces.push_back(piece);
  }
  work_->add(split.pieces.size() / 8, values_[field].bytes());
}

bool QueryMatcher::has_matching_word_or_tag(const Clause& clause) {
  using enum Clause::Kind;
  const size_t bytes = values_[clause.field].bytes();
  Split& split = split_[clause.field];
  if (++split.asked == 1) {
    split_into_words_or_tags(clause.field);
  } else if (split.asked == 4 && split.pieces.size() > 256) {
    std::unordered_set<std::string_view> distinct;
    for (const std::string_view piece : split.pieces)
      if (piece.data() != nullptr) distinct.insert(piece);
    split.sorted.assign(distinct.begin(), distinct.end());
    std::ranges::sort(split.sorted);
    work_->add(split.pieces.size() / 8 + 2 * split.sorted.size(), bytes);
  }

  const std::string_view wanted = clause.text;
  std::span<const std::string_view> pieces = split.pieces;
  if (!split.sorted.empty() && clause.kind <= kPrefix) {
    pieces = {std::ranges::lower_bound(split.sorted, wanted), split.sorted.end()};
    pieces = pieces.first(!pieces.empty());
  } else {
    work_->add(pieces.size() / 12, clause.kind == kInfix ? bytes : bytes / 8);
  }
  if (clause.kind == kPhrase) return has_phrase(clause, pieces);
  return std::ranges::any_of(pieces, [&](std::string_view piece) {
    if (piece.data() == nullptr) return false;
    if (clause.kind == kInfix) return memmem(piece.data(), piece.size(), wanted.data(), wanted.size()) != nullptr;
    return clause.kind == kExact    ? piece == wanted
           : clause.kind == kPrefix ? piece.starts_with(wanted)
                                    : piece.ends_with(wanted);
  });
}

bool QueryMatcher::has_phrase(const Clause& phrase, std::span<const std::string_view> words) {
  for (; words.size() >= phrase.parts.size(); words = words.subspan(1)) {
    size_t same = 0, bytes = 0;
    while (same < phrase.parts.size() && words[same] == phrase.parts[same].text) bytes += words[same++].size();
    if (same == phrase.parts.size()) return true;
    if (same > 1 && !work_->add(1 + same / 16, bytes)) break;
  }
  return false;
}

}  // namespace cairn::server::search
