#include "server/commands/search/query/query.h"

#include <algorithm>

#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

Lookup lookup_for_numeric_range(const Clause& clause) {
  std::string from = number_term(clause.field, clause.low), to = number_term(clause.field, clause.high);
  if (from == to && !clause.low_open && !clause.high_open) return {Lookup::Kind::kTerm, from};
  if (clause.low_open) from += '\0';
  if (!clause.high_open) to += '\0';
  return from < to ? Lookup{Lookup::Kind::kInterval, from, to} : Lookup{Lookup::Kind::kEither};
}

bool is_lookup_matching_nothing(const Lookup& lookup) {
  return lookup.kind == Lookup::Kind::kEither && lookup.parts.empty();
}

// A field of a hash has one number, which must lie in all intervals: `@n>5 @n<9` needs only what they share.
void intersect_numeric_intervals(const Definition& index, std::vector<Lookup>& parts) {
  Lookup* first[kFieldsMax] = {};
  for (Lookup& part : parts) {
    if (part.kind != Lookup::Kind::kInterval) continue;
    const auto field = static_cast<uint8_t>(part.from[0]);
    if (index.fields[field].type != FieldType::kNumeric) continue;
    if (Lookup* const joined = first[field]) {
      joined->from = std::max(joined->from, part.from);
      joined->to = std::min(joined->to, part.to);
      part = {joined->from < joined->to ? Lookup::Kind::kAll : Lookup::Kind::kEither};
    } else {
      first[field] = &part;
    }
  }
}

Lookup lookup_for_compound_clause(const Definition& index, const Clause& clause, Lookup::Kind kind) {
  Lookup whole{kind};
  for (const Clause& part : clause.parts) {
    Lookup lookup = lookup_for_clause(index, part);
    if (lookup.kind != kind) {
      whole.parts.push_back(std::move(lookup));
    } else {
      for (Lookup& inner : lookup.parts) whole.parts.push_back(std::move(inner));
    }
  }
  if (kind == Lookup::Kind::kEach && !index.on_json) intersect_numeric_intervals(index, whole.parts);
  const size_t open = std::erase_if(whole.parts, [](const Lookup& part) { return part.kind == Lookup::Kind::kAll; });
  if (kind == Lookup::Kind::kEither ? open > 0 : whole.parts.empty()) return {};
  if (std::ranges::any_of(whole.parts, is_lookup_matching_nothing)) return {Lookup::Kind::kEither};
  if (whole.parts.size() == 1) return std::move(whole.parts[0]);
  return whole;
}

}  // namespace

Lookup lookup_for_clause(const Definition& index, const Clause& query) {
  using enum Clause::Kind;
  switch (query.kind) {
    case kEach:
    case kPhrase: return lookup_for_compound_clause(index, query, Lookup::Kind::kEach);
    case kEither: return lookup_for_compound_clause(index, query, Lookup::Kind::kEither);
    case kMissing: return {Lookup::Kind::kTerm, term_for_missing_field(query.field)};
    case kExact: return {Lookup::Kind::kTerm, word_or_tag_term(query.field, query.text)};
    case kPrefix: return lookup_for_prefix(query.field, query.text);
    case kNumbers: return lookup_for_numeric_range(query);
    case kCircle: return lookup_for_geo_radius(query.field, query.center, query.high);
    default: return {};
  }
}

bool is_decided_by_terms(const Clause& query) {
  using enum Clause::Kind;
  switch (query.kind) {
    case kEach:
    case kEither: return std::ranges::all_of(query.parts, &is_decided_by_terms);
    case kMissing:
    case kExact:
    case kNumbers: return true;
    case kPrefix: return query.text.size() <= kUncutPieceBytes;
    default: return false;
  }
}

void explain_clause(const Definition& index, const Clause& clause, size_t depth, std::string& out) {
  using enum Clause::Kind;
  constexpr std::string_view kNames[] = {"AND",    "OR",    "NOT",    "MISSING", "EQUALS", "PREFIX",
                                         "SUFFIX", "INFIX", "PHRASE", "NUMERIC", "GEO",    "VECTOR_RANGE"};
  out.append(2 * depth, ' ');
  if (clause.kind <= kEither && clause.parts.empty()) {
    out += clause.kind == kEach ? "ALL" : "NOTHING";
  } else {
    out += kNames[static_cast<size_t>(clause.kind)];
  }
  const auto add = [&out](const std::string& word) { out.append(" ").append(word); };
  if (clause.kind >= kMissing) add(quote_for_error(index.fields[clause.field].alias));
  if (clause.kind >= kExact && clause.kind <= kInfix) add(quote_for_error(clause.text));
  if (clause.kind == kNumbers) {
    add((clause.low_open ? '(' : '[') + number_text(clause.low));
    add(number_text(clause.high) + (clause.high_open ? ')' : ']'));
  } else if (clause.kind == kCircle) {
    for (const double number : {clause.center.longitude, clause.center.latitude, clause.high}) add(number_text(number));
    out += " m";
  } else if (clause.kind == kVectorRange) {
    add(number_text(clause.high));
  }
  out += '\n';
  for (const Clause& part : clause.parts) explain_clause(index, part, depth + 1, out);
}

}  // namespace cairn::server::search
