#include "server/commands/search/terms.h"

#include <openssl/sha.h>

#include <algorithm>
#include <cmath>
#include <numbers>

#include "server/commands/search/text.h"
#include "server/commands/search/words.h"

namespace cairn::server::search {
namespace {

constexpr char kValueMark = 1;  // This byte follows the field number in a term. The term for a missing field lacks it.
constexpr int kCellBits = 26;   // The bits of each coordinate in a geo score.
constexpr GeoPoint kLastPoint{179.9999999, 85.0511287};  // The very edges of the map have scores beyond all cells.

uint64_t geohash_cell_of(GeoPoint point) {
  return static_cast<uint64_t>(GeoPoint{std::min(point.longitude, kLastPoint.longitude),
                                        std::clamp(point.latitude, -kLastPoint.latitude, kLastPoint.latitude)}
                                   .to_zset_score());
}

// Takes the fields of one document in turn.
class TermMaker {
 public:
  explicit TermMaker(const Definition& index) : index_(index) { made_.terms.reserve(index.fields.size()); }

  bool failed() const { return !made_.failure.empty(); }
  bool overflows() const { return !made_.excess.empty(); }

  void add(size_t number, const FieldValues& values) {
    const Field& field = index_.fields[number];
    std::vector<std::string>& terms = made_.terms;
    if (values.is_cut()) made_.excess = "a path to its values exceeds a limit";
    if ((bytes_ += values.bytes()) > kIndexedBytesMax) made_.excess = "its indexed values have more than 1048576 bytes";
    if (!values.fault().empty()) fail(quote_for_error(field.name).append(values.fault()));
    if (values.items().empty() && field.index_missing) terms.push_back(term_for_missing_field(number));
    const auto before = static_cast<ptrdiff_t>(terms.size());
    for (const std::string_view value : values.items()) add_value(number, value);
    std::sort(terms.begin() + before, terms.end());
    terms.erase(std::unique(terms.begin() + before, terms.end()), terms.end());
    if (terms.size() > kTermsMax && !overflows()) made_.excess = "it has more than 10000 terms";
  }

  DocumentTerms finish() {
    if (overflows()) made_.terms.clear();
    return std::move(made_);
  }

 private:
  void fail(std::string why) {
    if (!failed()) made_.failure = std::move(why);
  }

  void add_value(size_t number, std::string_view value) {
    const Field& field = index_.fields[number];
    if (field.type == FieldType::kNumeric) {
      const auto parsed = parse_search_number(value);
      parsed ? made_.terms.push_back(number_term(number, *parsed))
             : fail(quote_for_error(field.name) + " is not a number");
    } else if (field.type == FieldType::kGeo) {
      const auto point = parse_geo_point_text(value);
      point ? made_.terms.push_back(number_term(number, static_cast<double>(geohash_cell_of(*point))))
            : fail(quote_for_error(field.name) + " is not a longitude and a latitude");
    } else if (field.type == FieldType::kVector) {
      if (value.size() != field.vector.bytes())
        fail(quote_for_error(field.name) + " is not a vector of the field's size");
    } else {
      made_.split_bytes += value.size();
      if (!overflows()) add_pieces(number, Pieces(index_, field, value, buffer_));
    }
  }

  void add_pieces(size_t number, Pieces pieces) {
    std::vector<std::string>& terms = made_.terms;
    if (buffer_.size() > 2048) {  // Sorting all repeats would take longer.
      for (const std::string_view piece : pieces.collect_distinct(kTermsMax))
        terms.push_back(word_or_tag_term(number, piece));
    } else {
      for (std::string_view piece; pieces.next(piece);) terms.push_back(word_or_tag_term(number, piece));
    }
  }

  const Definition& index_;
  DocumentTerms made_;
  std::string buffer_;
  size_t bytes_ = 0;
};

bool is_valid_value(const Field& field, std::string_view value) {
  if (field.type == FieldType::kNumeric) return parse_search_number(value).has_value();
  if (field.type == FieldType::kGeo) return parse_geo_point_text(value).has_value();
  return field.type != FieldType::kVector || value.size() == field.vector.bytes();
}

}  // namespace

std::string term_for_missing_field(size_t field) { return {static_cast<char>(field)}; }

std::string word_or_tag_term(size_t field, std::string_view piece) {
  std::string term{static_cast<char>(field), kValueMark};
  term.append(piece.substr(0, kUncutPieceBytes));
  if (piece.size() <= kUncutPieceBytes) return term;
  // UNIQUE trusts this hash, so nobody may be able to make two values with the same.
  unsigned char hash[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(piece.data()), piece.size(), hash);
  term.append(reinterpret_cast<const char*>(hash), kTermBytesMax - term.size());
  return term;
}

std::string number_term(size_t field, double number) {
  std::string term{static_cast<char>(field), kValueMark};
  put_sortable_double(term, number);
  return term;
}

Lookup lookup_for_prefix(size_t field, std::string_view prefix) {
  const std::string from = word_or_tag_term(field, prefix.substr(0, kUncutPieceBytes));
  return {Lookup::Kind::kInterval, from, first_string_after_prefix(from)};
}

// GeoArea::covering_score_ranges() misses points, as Redis does, when a circle comes near a pole. This takes a box
// around the circle, and cells of at least half its size: its middle, edges and corners then touch every cell that it
// does.
Lookup lookup_for_geo_radius(size_t field, GeoPoint center, double meters) {
  constexpr double kRadians = std::numbers::pi / 180;
  const double north = meters / GeoPoint{}.meters_to({0, 1}) * 1.001 + 1e-6;
  if (std::fabs(center.latitude) + north >= 89.9) return lookup_for_prefix(field, {});
  const double east = std::asin(std::sin(north * kRadians) / std::cos(center.latitude * kRadians)) / kRadians;
  const int bits = std::clamp(std::ilogb(std::min(359 / east, 170 / north)), 0, kCellBits);
  const uint64_t cells = uint64_t{1} << 2 * (kCellBits - bits);
  Lookup lookup{Lookup::Kind::kEither};
  for (const int column : {-1, 0, 1}) {
    for (const int row : {-1, 0, 1}) {
      const GeoPoint corner{std::remainder(center.longitude + column * east, 360), center.latitude + row * north};
      const uint64_t first = geohash_cell_of(corner) & ~(cells - 1);
      const std::string from = number_term(field, static_cast<double>(first));
      if (std::ranges::find(lookup.parts, from, &Lookup::from) == lookup.parts.end())
        lookup.parts.push_back({Lookup::Kind::kInterval, from, number_term(field, static_cast<double>(first + cells))});
    }
  }
  return lookup;
}

DocumentTerms extract_document_terms(const Definition& index, Document& document) {
  FieldValues values;
  const auto add_fields = [&](TermMaker& maker, bool only_unique) {
    for (size_t number = 0; number < index.fields.size(); ++number) {
      const Field& field = index.fields[number];
      if (field.no_index || (only_unique && !field.unique)) continue;
      values.read(document, field);
      maker.add(number, values);
    }
  };
  TermMaker maker(index);
  add_fields(maker, false);
  if (!maker.overflows()) return maker.finish();
  TermMaker unique(index);
  add_fields(unique, true);
  DocumentTerms left_out = maker.finish();
  left_out.terms = unique.finish().terms;
  return left_out;
}

bool can_be_indexed(const Definition& index, std::span<const FieldValues> values, uint64_t& work) {
  for (size_t number = 0; number < values.size(); ++number) {
    const Field& field = index.fields[number];
    if (field.no_index) continue;
    if (!values[number].fault().empty()) return false;
    for (const std::string_view value : values[number].items()) {
      if (field.type == FieldType::kNumeric || field.type == FieldType::kGeo) work += 1 + value.size() / 32;
      if (!is_valid_value(field, value)) return false;
    }
  }
  return true;
}

bool is_term_of_unique_field(const Definition& index, std::string_view term) {
  if (term.size() < 2) return false;
  const auto number = static_cast<uint8_t>(term[0]);
  return number < index.fields.size() && index.fields[number].unique;
}

}  // namespace cairn::server::search
