#include "server/commands/search/query/query_matcher.h"

#include <algorithm>
#include <cstring>

#include "server/commands/search/text.h"

namespace cairn::server::search {

bool QueryMatcher::accepts(Document& document, Work& work) {
  document_ = &document;
  work_ = &work;
  is_read_ = 0;
  if (!matches(query_) && work.ok()) return false;
  for (size_t field = 0; field < values_.size(); ++field)
    if (!index_.fields[field].no_index) value(field);
  uint64_t units = 0;
  const bool indexed = can_be_indexed(index_, values_, units);
  work.add_free(units);
  return indexed;
}

std::optional<std::string_view> QueryMatcher::value(size_t field) {
  if ((is_read_ >> field & 1) == 0) {
    is_read_ |= uint64_t{1} << field;
    values_[field] = document_->value(index_.fields[field].name);
    split_[field].asked = 0;
    work_->add_free(1);
  }
  return values_[field];
}

bool QueryMatcher::matches(const Clause& clause) {
  using enum Clause::Kind;
  if (clause.kind == kNot) return !matches(clause.parts[0]);
  if (clause.kind == kEach || clause.kind == kEither) {
    for (const Clause& part : clause.parts)
      if (matches(part) != (clause.kind == kEach)) return clause.kind == kEither;
    return clause.kind == kEach;
  }
  const auto text = value(clause.field);
  if (!text || clause.kind == kMissing) return !text && clause.kind == kMissing;
  if (text->size() > kIndexedBytesMax || !work_->add(1)) return false;
  if (clause.kind < kNumbers) return has_piece(clause, *text);
  work_->add(1, text->size());
  if (clause.kind == kNumbers) {
    const auto number = number_in(*text);
    return number && (clause.low_open ? *number > clause.low : *number >= clause.low) &&
           (clause.high_open ? *number < clause.high : *number <= clause.high);
  }
  const auto point = point_in(*text);
  return point && clause.center.meters_to(*point) <= clause.high;
}

bool QueryMatcher::has_piece(const Clause& clause, std::string_view text) {
  using enum Clause::Kind;
  const Field& field = index_.fields[clause.field];
  Split& split = split_[clause.field];
  if (++split.asked == 1) {
    split.pieces.clear();
    split.sorted.clear();
    Pieces all(index_, field, text, split.buffer);
    for (std::string_view piece; all.next(piece);) split.pieces.push_back(piece);
    work_->add(split.pieces.size() / 8, text.size());
  } else if (split.asked == 4 && split.pieces.size() > 256) {
    split.sorted = Pieces(index_, field, text, split.sorted_buffer).distinct(kTermsMax);
    std::ranges::sort(split.sorted);
    work_->add(split.pieces.size() / 8 + 2 * split.sorted.size(), text.size());
  }

  const std::string_view wanted = clause.text;
  std::span<const std::string_view> pieces = split.pieces;
  if (!split.sorted.empty() && clause.kind <= kPrefix) {
    pieces = {std::ranges::lower_bound(split.sorted, wanted), split.sorted.end()};
    pieces = pieces.first(!pieces.empty());
  } else {
    work_->add(pieces.size() / 12, clause.kind == kInfix ? text.size() : text.size() / 8);
  }
  if (clause.kind == kPhrase) return has_phrase(clause, pieces);
  return std::ranges::any_of(pieces, [&](std::string_view piece) {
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
