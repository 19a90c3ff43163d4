#include "server/commands/search/terms.h"

#include <openssl/sha.h>

#include <algorithm>
#include <cmath>
#include <numbers>

#include "server/commands/search/text.h"
#include "server/commands/search/words.h"

namespace cairn::server::search {
namespace {

constexpr char kValueMark = 1;  // behind the number of the field. The term of a missing field ends before it.
constexpr size_t kUncutTermBytes = 256;
constexpr int kCellBits = 26;                            // of each coordinate in a score
constexpr GeoPoint kLastPoint{179.9999999, 85.0511287};  // The very edges of the map have scores beyond all cells.

uint64_t cell_of(GeoPoint point) {
  return static_cast<uint64_t>(GeoPoint{std::min(point.longitude, kLastPoint.longitude),
                                        std::clamp(point.latitude, -kLastPoint.latitude, kLastPoint.latitude)}
                                   .score());
}

// Takes the fields of one document in turn.
class TermMaker {
 public:
  explicit TermMaker(const Definition& index) : index_(index) { made_.terms.reserve(index.fields.size()); }

  bool failed() const { return !made_.failure.empty(); }
  bool overflows() const { return bytes_ > kIndexedBytesMax || made_.terms.size() > kTermsMax; }

  void add(size_t number, std::optional<std::string_view> value) {
    const Field& field = index_.fields[number];
    if (!value) {
      if (field.index_missing) made_.terms.push_back(missing_term(number));
    } else if ((bytes_ += value->size()) > kIndexedBytesMax) {
      fail("the indexed values have more than 1048576 bytes");
    } else if (field.type == FieldType::kNumeric) {
      const auto parsed = number_in(*value);
      parsed ? made_.terms.push_back(number_term(number, *parsed)) : fail(cited(field.name) + " is not a number");
    } else if (field.type == FieldType::kGeo) {
      const auto point = point_in(*value);
      point ? made_.terms.push_back(number_term(number, static_cast<double>(cell_of(*point))))
            : fail(cited(field.name) + " is not a longitude and a latitude");
    } else {
      add_pieces(number, Pieces(index_, field, *value, buffer_));
    }
    if (made_.terms.size() > kTermsMax) fail("the document has more than 10000 terms");
  }

  DocumentTerms finish() {
    if (overflows()) made_.terms.clear();
    return std::move(made_);
  }

 private:
  void fail(std::string why) {
    if (!failed()) made_.failure = std::move(why);
  }

  void add_pieces(size_t number, Pieces pieces) {
    std::vector<std::string>& terms = made_.terms;
    const auto before = static_cast<ptrdiff_t>(terms.size());
    if (buffer_.size() > 2048) {  // Sorting all repeats would take longer.
      for (const std::string_view piece : pieces.distinct(kTermsMax)) terms.push_back(piece_term(number, piece));
    } else {
      for (std::string_view piece; pieces.next(piece);) terms.push_back(piece_term(number, piece));
    }
    std::sort(terms.begin() + before, terms.end());
    terms.erase(std::unique(terms.begin() + before, terms.end()), terms.end());
  }

  const Definition& index_;
  DocumentTerms made_;
  std::string buffer_;
  size_t bytes_ = 0;
};

}  // namespace

std::string missing_term(size_t field) { return {static_cast<char>(field)}; }

std::string piece_term(size_t field, std::string_view piece) {
  std::string term{static_cast<char>(field), kValueMark};
  term.append(piece.substr(0, kUncutTermBytes - 2));
  if (piece.size() <= kUncutTermBytes - 2) return term;
  // UNIQUE trusts this hash, so nobody may be able to make two values with the same.
  unsigned char hash[SHA256_DIGEST_LENGTH];
  SHA256(reinterpret_cast<const unsigned char*>(piece.data()), piece.size(), hash);
  term.append(reinterpret_cast<const char*>(hash), kTermBytesMax - kUncutTermBytes);
  return term;
}

std::string number_term(size_t field, double number) {
  std::string term{static_cast<char>(field), kValueMark};
  put_ordered(term, number);
  return term;
}

Lookup prefix_lookup(size_t field, std::string_view prefix) {
  const std::string from = piece_term(field, prefix.substr(0, kUncutTermBytes - 2));
  return {Lookup::Kind::kInterval, from, behind_prefix(from)};
}

// GeoArea::score_ranges() misses points, as Redis does, when a circle comes near a pole. This takes a box around the
// circle, and cells of at least half its size: its middle, edges and corners then touch every cell that it does.
Lookup circle_lookup(size_t field, GeoPoint center, double meters) {
  constexpr double kRadians = std::numbers::pi / 180;
  const double north = meters / GeoPoint{}.meters_to({0, 1}) * 1.001 + 1e-6;
  if (std::fabs(center.latitude) + north >= 89.9) return prefix_lookup(field, {});
  const double east = std::asin(std::sin(north * kRadians) / std::cos(center.latitude * kRadians)) / kRadians;
  const int bits = std::clamp(std::ilogb(std::min(359 / east, 170 / north)), 0, kCellBits);
  const uint64_t cells = uint64_t{1} << 2 * (kCellBits - bits);
  Lookup lookup{Lookup::Kind::kEither};
  for (const int column : {-1, 0, 1}) {
    for (const int row : {-1, 0, 1}) {
      const GeoPoint corner{std::remainder(center.longitude + column * east, 360), center.latitude + row * north};
      const uint64_t first = cell_of(corner) & ~(cells - 1);
      const std::string from = number_term(field, static_cast<double>(first));
      if (std::ranges::find(lookup.parts, from, &Lookup::from) == lookup.parts.end())
        lookup.parts.push_back({Lookup::Kind::kInterval, from, number_term(field, static_cast<double>(first + cells))});
    }
  }
  return lookup;
}

DocumentTerms terms_of(const Definition& index, Document& document) {
  TermMaker maker(index);
  for (size_t number = 0; number < index.fields.size() && !maker.overflows(); ++number)
    if (!index.fields[number].no_index) maker.add(number, document.value(index.fields[number].name));
  if (!maker.overflows()) return maker.finish();
  TermMaker unique(index);
  for (size_t number = 0; number < index.fields.size() && !unique.overflows(); ++number)
    if (index.fields[number].unique) unique.add(number, document.value(index.fields[number].name));
  return {unique.finish().terms, maker.finish().failure};
}

bool can_be_indexed(const Definition& index, std::span<const std::optional<std::string_view>> values, uint64_t& work) {
  const auto indexed = [&](size_t number) { return values[number] && !index.fields[number].no_index; };
  size_t bytes = 0;
  for (size_t number = 0; number < values.size(); ++number) {
    if (!indexed(number)) continue;
    const std::string_view value = *values[number];
    const FieldType type = index.fields[number].type;
    if ((bytes += value.size()) > kIndexedBytesMax) return false;
    if (type == FieldType::kNumeric || type == FieldType::kGeo) work += 1 + value.size() / 32;
    if ((type == FieldType::kNumeric && !number_in(value)) || (type == FieldType::kGeo && !point_in(value)))
      return false;
  }
  // A piece takes a byte and its separator. Only the last of a field, and an empty one, take less.
  if (bytes / 2 + 2 * values.size() <= kTermsMax) return true;

  work += bytes / 16;
  size_t terms = values.size();  // with repeats
  std::string buffer;
  for (size_t number = 0; number < values.size() && terms <= kTermsMax; ++number) {
    const Field& field = index.fields[number];
    if (!indexed(number) || field.type == FieldType::kNumeric || field.type == FieldType::kGeo) continue;
    Pieces pieces(index, field, *values[number], buffer);
    for (std::string_view piece; terms <= kTermsMax && pieces.next(piece);) ++terms;
  }
  if (terms <= kTermsMax) return true;

  work += bytes / 4 + 2 * kTermsMax;
  TermMaker maker(index);
  for (size_t number = 0; number < values.size() && !maker.failed(); ++number)
    if (!index.fields[number].no_index) maker.add(number, values[number]);
  return !maker.failed();
}

bool is_unique(const Definition& index, std::string_view term) {
  if (term.size() < 2) return false;
  const auto number = static_cast<uint8_t>(term[0]);
  return number < index.fields.size() && index.fields[number].unique;
}

}  // namespace cairn::server::search
